//! Turns rustdoc's JSON into a listing: one line for each fact on which a program can depend.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::compare::Listing;
use super::signature::{Signatures, UNKNOWN, UNNAMED, definition, enclose, list as each};
use super::signature::{text, variant};
use crate::workspace::Package;

/// The listing of some packages, from the JSON of each.
pub(super) fn list(packages: &[&Package], crates: &[Value]) -> Result<Listing, String> {
    let mut exports = Vec::new();
    for json in crates {
        let root = item(json, &json["root"]);
        if root["inner"]["module"].is_null() {
            return Err(unreadable(json));
        }
        collect(json, root, text(&root["name"]), &mut exports);
    }
    // An item is named by its shortest path in the crate that defines it.
    exports.sort_by_key(|it| (it.item.is_null(), it.path.matches("::").count(), it.path.clone()));
    let mut names = BTreeMap::new();
    for export in exports.iter().filter(|export| !export.item.is_null()) {
        names.entry(definition(export.json, export.id)).or_insert_with(|| export.path.clone());
    }

    let mut lines: Listing =
        packages.iter().flat_map(|it| features(&it.name, &it.features)).collect();
    for json in crates {
        let mut writer = Writer { of: Signatures { json, names: &names }, lines: Listing::new() };
        for export in exports.iter().filter(|export| std::ptr::eq(export.json, json)) {
            writer.export(export);
        }
        let items = json["index"].as_object().into_iter().flat_map(|index| index.values());
        items.filter_map(|item| item["inner"].get("impl")).for_each(|it| writer.implementation(it));
        if writer.lines.iter().any(|line| line.contains(UNKNOWN)) {
            return Err(unreadable(json));
        }
        lines.append(&mut writer.lines);
    }
    Ok(lines)
}

/// A public path.
struct Export<'a> {
    path: String,
    json: &'a Value,
    id: &'a Value,
    /// Null if another crate defines it.
    item: &'a Value,
}

/// Adds the public paths below a module.
fn collect<'a>(json: &'a Value, module: &'a Value, path: &str, exports: &mut Vec<Export<'a>>) {
    for member in each(&module["inner"]["module"]["items"]) {
        let member = item(json, member);
        let named = match variant(&member["inner"]) {
            ("impl", _) => continue,
            ("use", it) => it,
            _ => member,
        };
        let (id, item) = (&named["id"], item(json, &named["id"]));
        if named["is_glob"] == true && item["inner"]["module"].is_object() {
            collect(json, item, path, exports);
        } else if member["visibility"] == "public" {
            let path = format!("{path}::{}", text(&named["name"]));
            collect(json, item, &path, exports);
            exports.push(Export { path, json, id, item });
        }
    }
}

/// The features of a package, and the others that each one enables.
fn features(package: &str, table: &BTreeMap<String, Vec<String>>) -> Listing {
    let name = package.replace('-', "_");
    let mut lines = Listing::new();
    for feature in table.keys() {
        let (mut enabled, mut pending) = (BTreeSet::new(), vec![feature]);
        while let Some(next) = pending.pop() {
            let more = table.get(next).into_iter().flatten();
            pending.extend(more.filter(|it| table.contains_key(*it) && enabled.insert(*it)));
        }
        lines.insert(format!("feature {name}/{feature}"));
        lines.extend(enabled.iter().map(|other| format!("feature {name}/{feature} with {other}")));
    }
    lines
}

/// Writes the lines of one crate.
struct Writer<'a> {
    of: Signatures<'a>,
    lines: Listing,
}

impl<'a> Writer<'a> {
    fn export(&mut self, Export { path, id, item, .. }: &Export<'_>) {
        let (of, (kind, it)) = (self.of, variant(&item["inner"]));
        let name = of.name(id);
        if item.is_null() || name != *path {
            self.lines.insert(format!("use {path} = {name}"));
            return;
        }
        let generics = of.parameters(&it["generics"]) + &of.conditions(&it["generics"]);
        let line = match kind {
            "module" => format!("mod {path}"),
            "macro" => format!("macro {path}"),
            "function" => return self.function(path, it, ""),
            "constant" | "static" => format!("{kind} {path}: {}", of.ty(&it["type"])),
            "type_alias" => match of.ty(&it["type"]) {
                // Another name for a type.
                ty if generics.is_empty() && !ty.contains(['<', '(', '[', '&']) => {
                    format!("use {path} = {ty}")
                }
                ty => format!("type {path}{generics} = {ty}"),
            },
            "struct" => {
                self.fields("exhaustive", path, item, &it["kind"]);
                format!("struct {path}{generics}")
            }
            "enum" => {
                self.variants(path, item, it);
                format!("enum {path}{generics}")
            }
            "trait" => {
                self.trait_items(path, it);
                format!("trait {path}{generics}{}", enclose(": ", [of.bounds(&it["bounds"])], ""))
            }
            _ => format!("{UNKNOWN} {path}"),
        };
        self.lines.insert(line);
    }

    /// The fields of a struct or variant, and their complete list if programs can depend on it.
    fn fields(&mut self, keyword: &str, path: &str, owner: &Value, kind: &Value) {
        let (ids, has_private) = match variant(kind) {
            ("tuple", ids) => (ids, each(ids).any(Value::is_null)),
            (_, it) => (&it["fields"], it["has_stripped_fields"] == true),
        };
        let mut names = Vec::new();
        for field in self.items(ids).filter(|field| !field.is_null()) {
            let (name, ty) = (text(&field["name"]), self.of.ty(&field["inner"]["struct_field"]));
            self.lines.insert(format!("field {path}::{name}: {ty}"));
            names.push(name);
        }
        names.sort_unstable();
        if !has_private && is_exhaustive(owner) {
            let fields = if ids.is_null() { String::new() } else { braced(&names) };
            self.lines.insert(format!("{keyword} {path}{fields}"));
        }
    }

    fn variants(&mut self, path: &str, owner: &Value, it: &Value) {
        let mut names = Vec::new();
        for item in self.items(&it["variants"]) {
            let (name, it) = (text(&item["name"]), &item["inner"]["variant"]);
            let path = format!("{path}::{name}");
            // The complete form of a variant implies that it exists.
            if !is_exhaustive(item) {
                self.lines.insert(format!("variant {path} {{ .. }}"));
            }
            if let Some(value) = it["discriminant"]["value"].as_str() {
                self.lines.insert(format!("discriminant {path} = {value}"));
            }
            self.fields("variant", &path, item, &it["kind"]);
            names.push(name);
        }
        if is_exhaustive(owner) {
            self.lines.insert(format!("exhaustive {path}{}", braced(&names)));
        }
    }

    fn trait_items(&mut self, path: &str, it: &Value) {
        if it["is_dyn_compatible"] == true {
            self.lines.insert(format!("dyn {path}"));
        }
        for item in self.items(&it["items"]) {
            let path = format!("{path}::{}", text(&item["name"]));
            self.member(&path, item, "");
            let is_required = match variant(&item["inner"]) {
                ("function", it) => it["has_body"] != true,
                ("assoc_const", it) => it["value"].is_null(),
                _ => true,
            };
            if is_required {
                self.lines.insert(format!("required {path}"));
            }
        }
    }

    fn implementation(&mut self, it: &Value) {
        let of = self.of;
        if !it["blanket_impl"].is_null() || it["is_negative"] == true {
            return;
        }
        let (ty, conditions) = (of.ty(&it["for"]), of.conditions(&it["generics"]));
        if ty.starts_with(UNNAMED) {
            return;
        }
        if it["trait"].is_null() {
            for item in self.items(&it["items"]) {
                self.member(&format!("{ty}::{}", text(&item["name"])), item, &conditions);
            }
            return;
        }
        let name = of.path(&it["trait"]);
        let line = if it["is_synthetic"] == true {
            // Their conditions name private fields.
            AUTO_TRAITS.contains(&name.as_str()).then(|| format!("impl {ty}: {name}"))
        } else {
            let types = self.items(&it["items"]).filter_map(|item| {
                let ty = &item["inner"].get("assoc_type")?["type"];
                Some(format!("{} = {}", text(&item["name"]), of.ty(ty)))
            });
            let types = enclose(" { ", types, " }");
            let is_internal = name.contains(UNNAMED) || UNSTABLE_TRAITS.contains(&name.as_str());
            (!is_internal).then(|| format!("impl {ty}: {name}{types}{conditions}"))
        };
        self.lines.extend(line);
    }

    /// An item of a trait or of an inherent implementation.
    fn member(&mut self, path: &str, item: &Value, conditions: &str) {
        let line = match variant(&item["inner"]) {
            ("function", it) => return self.function(path, it, conditions),
            ("assoc_const", it) => format!("constant {path}: {}", self.of.ty(&it["type"])),
            ("assoc_type", it) => {
                format!("type {path}{}", enclose(": ", [self.of.bounds(&it["bounds"])], ""))
            }
            _ => format!("{UNKNOWN} {path}"),
        };
        self.lines.insert(line);
    }

    fn function(&mut self, path: &str, it: &Value, conditions: &str) {
        let keyword = if it["header"]["is_async"] == true { "async" } else { "fn" };
        self.lines.insert(format!("{keyword} {path}{}{conditions}", self.of.function(it)));
        if it["header"]["is_const"] == true {
            self.lines.insert(format!("const {path}"));
        }
    }

    fn items<'b>(&self, ids: &'b Value) -> impl Iterator<Item = &'a Value> + use<'a, 'b> {
        let json = self.of.json;
        each(ids).map(move |id| item(json, id))
    }
}

fn item<'a>(json: &'a Value, id: &Value) -> &'a Value {
    &json["index"][id.to_string()]
}

fn is_exhaustive(item: &Value) -> bool {
    each(&item["attrs"]).all(|attribute| attribute != "non_exhaustive")
}

fn braced(names: &[&str]) -> String {
    format!(" {{ {} }}", names.join(", "))
}

fn unreadable(json: &Value) -> String {
    let format = &json["format_version"];
    format!("rustdoc's JSON (format {format}) has an unknown form: adapt xtask/src/api/")
}

const AUTO_TRAITS: &[&str] = &["RefUnwindSafe", "Send", "Sync", "Unpin", "UnwindSafe"];
/// Derive macros implement them, and programs cannot name them.
const UNSTABLE_TRAITS: &[&str] = &["StructuralPartialEq", "TrivialClone"];

#[cfg(test)]
mod tests;
