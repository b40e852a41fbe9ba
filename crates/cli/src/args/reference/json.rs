//! The page on replies, events and the status, from the OpenAPI document that nodes serve.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use rs2p_control::stream;
use rs2p_control::tables::holding;
use rs2p_control::tables::{BUILT_IN, LAYERS, commands_of};
use serde_json::{Value as Json, json};

use super::table;

pub(super) fn page() -> String {
    let (schemas, mut page) = (schemas(), INTRODUCTION.to_owned());
    for (name, heading, title) in [("Reply", "Replies", "command"), ("Event", "Events", "event")] {
        let rows = schemas[name]["anyOf"].as_array().unwrap().iter().map(|form| {
            let (names, nodes) = form["title"].as_str().unwrap().rsplit_once(" (").unwrap();
            [format!("`{names}`"), nodes.trim_end_matches(')').to_owned(), description(form)]
        });
        page += &format!("\n## {heading}\n");
        page += &table([title, "where", "meaning"], rows);
        page += &format!("\n### Notes on {}\n\n", heading.to_lowercase());
        page += &format!("{}\n", description(&schemas[name]));
    }
    for name in OBJECTS {
        let rows = fields(&schemas[name]).into_iter().map(|(field, schema)| {
            let meaning = match schema["$ref"].as_str().and_then(|it| it.rsplit('/').next()) {
                Some(other) => format!("See [{other}](#{}).", other.to_lowercase()),
                None => description(schema),
            };
            [format!("`{field}`"), meaning]
        });
        page += &format!("\n## {name}\n\n{}\n", description(&schemas[name]));
        page += &table(["field", "meaning"], rows);
    }
    page
}

#[test]
fn every_command_has_a_described_reply() {
    let schemas = schemas();
    let forms = schemas["Reply"]["anyOf"].as_array().unwrap().iter();
    let described =
        Vec::from_iter(forms.flat_map(|it| it["properties"]["reply"]["enum"].as_array().unwrap()));
    let unlisted = BUILT_IN.iter().chain(stream::COMMANDS).chain(holding::COMMANDS);
    for spec in LAYERS.into_iter().flat_map(commands_of).chain(unlisted) {
        assert!(described.contains(&&json!(spec.name)), "openapi.json lacks `{}`", spec.name);
    }
}

fn schemas() -> Json {
    let mut document: Json =
        serde_json::from_str(include_str!("../../../../http/src/openapi.json")).unwrap();
    document["components"]["schemas"].take()
}

/// The fields of an object. Those of a nested one without a description have its name and a dot in front.
fn fields(schema: &Json) -> Vec<(String, &Json)> {
    let mut all = Vec::new();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        match fields(field) {
            inner if inner.is_empty() || field["description"].is_string() => {
                all.push((name.clone(), field))
            }
            inner => all.extend(inner.into_iter().map(|it| (format!("{name}.{}", it.0), it.1))),
        }
    }
    all
}

/// Its links are relative to `docs/`.
fn description(schema: &Json) -> String {
    schema["description"].as_str().unwrap_or_default().replace("](", "](../")
}

const OBJECTS: [&str; 7] =
    ["Status", "SyncStatus", "ChordStatus", "KadStatus", "Member", "Tolerance", "Skipped"];

const INTRODUCTION: &str = "\
# Replies and events

The [JSON interface](../protocol/control.md) explains how to send commands, and has the forms of errors, keys and values. This page lists
the objects that a node sends. A node with `--http` serves the same descriptions in `/openapi.json`.
";
