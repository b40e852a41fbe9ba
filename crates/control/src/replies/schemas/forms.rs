//! Generates the fields of each form of the schemas `Reply` and `Event`. The document has their titles and descriptions.

use serde_json::{Map, Value as Json, json};

use super::{field, items, key, keys, of};
use crate::calls::{End, Hello, Total};
use crate::replies::{self as all, dictionary, events, files, kad, mesh, nodes, ring, status};

/// Rewrites the line `properties` of each form.
pub(super) fn with_fields(document: &str) -> String {
    let parsed: Json = serde_json::from_str(document).unwrap();
    let forms_of = |name| parsed["components"]["schemas"][name]["anyOf"].as_array().unwrap();
    let mut forms = forms_of("Event").iter().chain(forms_of("Reply"));
    let lines = document.lines().map(|line| {
        let begins = |kind: &&str| line.starts_with(&format!("{PROPERTIES}{{\"{kind}\":"));
        match ["event", "reply"].into_iter().find(begins) {
            Some(kind) => format!("{PROPERTIES}{}\n", properties(kind, forms.next().unwrap())),
            None => format!("{line}\n"),
        }
    });
    let text = lines.collect();
    assert_eq!(forms.next(), None, "the `properties` of each form need one line");
    text
}

fn properties(kind: &str, form: &Json) -> Json {
    let (title, names) = (form["title"].as_str().unwrap(), &form["properties"][kind]);
    let name = names["enum"][0].as_str().unwrap();
    let parts = match (kind, title.ends_with("(kad)")) {
        ("event", false) => event(name),
        ("event", true) => kad_event(name),
        (_, false) => reply(name),
        (_, true) if title.starts_with("values KEY") => vec![of::<kad::FoundValues>()],
        (_, true) => kad_reply(name),
    };
    let mut fields = Map::from_iter([(kind.to_owned(), names.clone())]);
    parts.iter().for_each(|part| add_fields(&mut fields, part));
    for shown in shown_fields(form["description"].as_str().unwrap()) {
        // Any line of a call has its number.
        assert!(shown == "call" || fields.contains_key(shown), "{title}: no struct has `{shown}`");
    }
    fields.into()
}

/// Adds the fields of a struct, or of all variants of an enum.
fn add_fields(fields: &mut Map<String, Json>, schema: &Json) {
    fields.extend(schema["properties"].as_object().cloned().unwrap_or_default());
    for variant in ["anyOf", "oneOf"].iter().filter_map(|it| schema[it].as_array()).flatten() {
        add_fields(fields, variant);
    }
}

/// The outer fields of the examples in a description, which are no valid JSON.
fn shown_fields(description: &str) -> Vec<&str> {
    let examples = description.split_once("Form: ").unwrap_or_default().1;
    let pieces = Vec::from_iter(examples.split('"'));
    let (mut depth, mut shown) = (0, Vec::new());
    for pair in pieces.windows(2) {
        depth = depth + pair[0].matches('{').count() - pair[0].matches('}').count();
        if depth == 1 && pair[1].starts_with(':') {
            shown.push(pair[0]);
        }
    }
    shown
}

fn reply(name: &str) -> Vec<Json> {
    match name {
        // `status` has schemas of its own.
        "status" | "watch" | "watch_messages" | "quit" | "stop" | "request_peers" | "update"
        | "join" | "wait" | "holding" => Vec::new(),
        "health" => vec![of::<all::Readiness>()],
        "hello" => vec![of::<Hello>(), of::<all::Affiliation>(), of::<all::Readiness>()],
        "members" => vec![of::<nodes::MemberList>()],
        "id" => vec![of::<all::OwnId>()],
        "help" => vec![of::<all::Help>()],
        "connect" | "disconnect" => vec![of::<mesh::OfPeer>()],
        "peers" => vec![of::<nodes::PeerList>()],
        "send" | "whisper" | "send_to" | "reply" => vec![of::<mesh::Sent>()],
        "bootstrap" => vec![of::<mesh::Bootstrapped>()],
        "get" | "pop" | "popitem" | "delta" | "setdefault" => vec![key(), value()],
        "set" | "del" | "cas" | "set_signed" | "expire" => {
            vec![key(), of::<dictionary::Replicated>()]
        }
        "set_if" => vec![key(), of::<dictionary::Replicated>(), of::<dictionary::Tagged>()],
        "keep" | "renew" | "release" | "patch" => vec![key()],
        "ls" | "keys" => vec![keys()],
        "ls_page" => vec![keys(), of::<dictionary::NextPage>()],
        "items" | "get_many" | "locks" => vec![items()],
        "items_page" => vec![items(), of::<dictionary::NextPage>()],
        "values" => vec![list("values")],
        "copy" => vec![field("copy", json!({ "type": "object" }))],
        "entries" => vec![of::<dictionary::Entries>()],
        "entry" => vec![key(), value(), of::<dictionary::Metadata>(), of::<ring::Versioned>()],
        "commit" => vec![of::<ring::Committed>()],
        "reserve" => vec![items(), of::<ring::Reservation>()],
        "len" => vec![of::<dictionary::Length>()],
        "clear" => vec![of::<dictionary::Cleared>()],
        "ttl" => vec![key(), of::<dictionary::TimeToLive>()],
        "withheld" => vec![keys(), items(), of::<dictionary::Decided>()],
        "lock_acquire" => {
            vec![key(), of::<all::Renewal>(), of::<dictionary::LockHolder>(), value()]
        }
        "hold" => vec![key(), of::<all::Grant>(), of::<all::LockDeadline>()],
        "export_page" => vec![of::<all::ExportPage>()],
        "import_check" => vec![of::<all::Growth>()],
        "import_lines" => vec![of::<all::ImportCounts>()],
        "backup" => vec![of::<all::Backup>()],
        "incr" => vec![key(), of::<ring::Counter>()],
        "get_signed" => vec![key(), value(), of::<ring::Sequence>()],
        "init" => vec![of::<ring::Creation>()],
        "unjoin" => vec![of::<ring::Unjoined>()],
        "replicas" => vec![of::<ring::ReplicaCount>()],
        "remove_member" => vec![of::<ring::Removed>()],
        "recover" => vec![of::<all::Recovery>()],
        "explain" => vec![key(), of::<ring::Routes>(), of::<ring::Placement>()],
        "ring" => vec![of::<ring::Position>()],
        "share" => vec![
            of::<files::PrivateShare>(),
            of::<files::Mistakes>(),
            of::<files::SkippedPaths>(),
            of::<files::SkippedCounts>(),
        ],
        "unshare" => vec![of::<files::OfPath>()],
        "shared" => vec![of::<files::SharedPaths>(), of::<files::SharedFiles>()],
        "fetch" => vec![of::<files::FetchedCopy>(), of::<files::Arrival>(), of::<files::Noted>()],
        "cancel" => vec![of::<all::Cancelled>()],
        _ => panic!("name the structs of the reply `{name}`"),
    }
}

fn kad_reply(name: &str) -> Vec<Json> {
    match name {
        "ping" => vec![of::<kad::Pong>()],
        "join" => vec![of::<kad::Joined>()],
        "put" => vec![of::<all::Published>()],
        "get" => vec![of::<kad::OfValue>(), of::<kad::ValueSize>(), value()],
        "find" => vec![of::<kad::Nearest>()],
        "values" => vec![of::<kad::StoredValues>()],
        "withdraw" => vec![of::<kad::OfValue>()],
        "set_record" | "remove_record" => vec![of::<kad::RecordSet>()],
        "get_records" => vec![of::<kad::Records>()],
        "share" => vec![
            of::<files::PublicShare>(),
            of::<kad::Unpublished>(),
            of::<kad::Confirmed>(),
            of::<files::SkippedPaths>(),
            of::<files::SkippedCounts>(),
        ],
        "shared" => [reply(name), vec![of::<kad::StableLinks>()]].concat(),
        "fetch" => vec![of::<files::FetchedCopy>()],
        "table" => vec![of::<kad::RoutingTable>()],
        _ => reply(name),
    }
}

fn event(name: &str) -> Vec<Json> {
    match name {
        "isolated" | "joined" => Vec::new(),
        "ready" => vec![
            of::<events::Ready>(),
            of::<events::NodeName>(),
            of::<all::Warning>(),
            of::<kad::PublicNode>(),
        ],
        "unreachable" => vec![of::<events::Unreachable>()],
        "connect" | "disconnect" => vec![of::<mesh::OfPeer>()],
        "message" => vec![of::<mesh::MessageSender>(), list("packets"), of::<mesh::MessageRoute>()],
        "store" => vec![of::<events::StoreState>()],
        "reconnected" => vec![of::<mesh::Reconnected>()],
        "duplicate_id" => vec![of::<events::DuplicateId>()],
        "incompatible" => vec![of::<status::Mismatch>()],
        "network" => vec![of::<events::NetworkState>()],
        "missed" => vec![of::<events::Missed>()],
        "caught_up" => vec![field("prefix", super::reference("Key"))],
        "listed" => vec![key(), of::<dictionary::Tagged>()],
        "stale" => vec![of::<events::Reason>(), of::<events::Gap>()],
        "update" => vec![
            key(),
            value(),
            of::<events::Writer>(),
            of::<events::Current>(),
            of::<events::More>(),
        ],
        "conflict" => vec![key(), value(), of::<events::Winner>()],
        "withheld" => vec![of::<events::WithheldCount>()],
        "add" => vec![key()],
        "delete" => vec![key(), of::<events::More>()],
        "unsubscribed" => vec![of::<events::Reason>()],
        "health" => vec![of::<all::Readiness>(), of::<all::Affiliation>()],
        "end" => vec![of::<End>()],
        "progress" => vec![of::<files::Advance>(), of::<Total>()],
        "sent" => vec![of::<mesh::OfPeer>(), of::<files::OfPath>(), of::<files::Noted>()],
        "withdrawn" => vec![of::<files::OfPath>(), of::<events::Reason>()],
        _ => panic!("name the structs of the event `{name}`"),
    }
}

fn kad_event(name: &str) -> Vec<Json> {
    match name {
        "joined" => vec![of::<kad::Joined>()],
        "sharing" => vec![of::<kad::UpcomingShare>(), of::<files::SkippedCounts>()],
        "shared" => vec![of::<files::PublicShare>()],
        "isolated" => vec![of::<kad::Isolated>()],
        "address_changed" => vec![of::<kad::AddressChange>()],
        "stored" => vec![of::<kad::OfValue>(), of::<kad::ValueSize>()],
        "expired" => vec![of::<kad::OfValue>()],
        "published" => vec![of::<kad::OfValue>(), of::<kad::Publication>()],
        "unpublished" | "failing" => vec![of::<kad::OfValue>(), of::<events::Reason>()],
        "forwarded" => vec![of::<kad::Forwarded>()],
        "unforwarded" => vec![of::<events::Reason>()],
        _ => event(name),
    }
}

fn value() -> Json {
    field("value", json!({}))
}

fn list(name: &str) -> Json {
    field(name, json!({ "type": "array", "items": {} }))
}

const PROPERTIES: &str = "            \"properties\": ";

#[test]
fn an_example_shows_its_outer_fields() {
    let description = r#"With `"a":1`. Form: `{"reply":"x:y","list":[{"inner":N}],"last":..}`."#;
    assert_eq!(shown_fields(description), ["reply", "list", "last"]);
}
