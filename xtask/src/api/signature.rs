//! Writes the types of rustdoc's JSON as text. Names of arguments and of lifetimes are left out.

use std::collections::BTreeMap;

use serde_json::Value;

/// The JSON of one crate, and the names of the workspace's items.
#[derive(Clone, Copy)]
pub(super) struct Signatures<'a> {
    pub(super) json: &'a Value,
    /// The public path for each definition path.
    pub(super) names: &'a BTreeMap<String, String>,
}

/// Marks a type of the workspace that has no public path.
pub(super) const UNNAMED: &str = "private::";
/// Marks JSON that this file cannot read.
pub(super) const UNKNOWN: &str = "<unknown>";

impl Signatures<'_> {
    /// The name of an item, without private modules.
    pub(super) fn name(self, id: &Value) -> String {
        let path = definition(self.json, id);
        if let Some(name) = self.names.get(&path) {
            return name.clone();
        }
        match path.split("::").collect::<Vec<_>>()[..] {
            ["std" | "core" | "alloc", module @ ("io" | "fmt"), .., name] => {
                format!("{module}::{name}")
            }
            ["std" | "core" | "alloc", .., name] => name.to_owned(),
            [first, .., name] if first.starts_with("rs2p") => format!("{UNNAMED}{name}"),
            [first, .., name] => format!("{first}::{name}"),
            _ => path,
        }
    }

    pub(super) fn ty(self, ty: &Value) -> String {
        let (kind, it) = variant(ty);
        let mutable = if it["is_mutable"] == true { "mut " } else { "" };
        match kind {
            "resolved_path" => self.path(it),
            "generic" | "primitive" => text(it).to_owned(),
            "infer" => "_".to_owned(),
            "tuple" => format!("({})", join(it, ", ", |it| self.ty(it))),
            "slice" => format!("[{}]", self.ty(it)),
            "array" => format!("[{}; {}]", self.ty(&it["type"]), text(&it["len"])),
            "impl_trait" => format!("impl {}", self.bounds(it)),
            "function_pointer" => format!("fn{}", self.call(&it["sig"])),
            "raw_pointer" => format!("*{mutable}{}", self.ty(&it["type"])),
            "borrowed_ref" => {
                let lifetime = if it["lifetime"] == STATIC { "'static " } else { "" };
                format!("&{lifetime}{mutable}{}", self.ty(&it["type"]))
            }
            "dyn_trait" => {
                format!("dyn {}", join(&it["traits"], " + ", |it| self.path(&it["trait"])))
            }
            "qualified_path" => format!("{}::{}", self.ty(&it["self_type"]), text(&it["name"])),
            _ => UNKNOWN.to_owned(),
        }
    }

    /// A type or trait with its arguments.
    pub(super) fn path(self, path: &Value) -> String {
        let arguments = match variant(&path["args"]) {
            ("angle_bracketed", it) => {
                let types = list(&it["args"]).map(|argument| match variant(argument) {
                    ("type", ty) => self.ty(ty),
                    ("const", it) => text(&it["expr"]).to_owned(),
                    (_, lifetime) if lifetime == STATIC => STATIC.to_owned(),
                    _ => String::new(),
                });
                let constraints = list(&it["constraints"]).map(|constraint| {
                    let name = text(&constraint["name"]);
                    match variant(&constraint["binding"]) {
                        ("equality", term) => format!("{name} = {}", self.ty(&term["type"])),
                        (_, bounds) => format!("{name}: {}", self.bounds(bounds)),
                    }
                });
                enclose("<", types.chain(constraints), ">")
            }
            ("parenthesized", it) => {
                let inputs = join(&it["inputs"], ", ", |it| self.ty(it));
                format!("({inputs}){}", self.output(&it["output"]))
            }
            _ => String::new(),
        };
        self.name(&path["id"]) + &arguments
    }

    /// Parameters, result and bounds of a function.
    pub(super) fn function(self, function: &Value) -> String {
        let generics = &function["generics"];
        self.parameters(generics) + &self.call(&function["sig"]) + &self.conditions(generics)
    }

    /// `<T, const N: usize>`
    pub(super) fn parameters(self, generics: &Value) -> String {
        let parameters = list(&generics["params"]).map(|parameter| {
            let name = text(&parameter["name"]);
            match variant(&parameter["kind"]) {
                ("type", it) if it["is_synthetic"] == true => String::new(),
                ("type", it) if it["default"].is_null() => name.to_owned(),
                ("type", it) => format!("{name} = {}", self.ty(&it["default"])),
                ("const", it) => format!("const {name}: {}", self.ty(&it["type"])),
                _ => String::new(),
            }
        });
        enclose("<", parameters, ">")
    }

    /// ` where T: Clone`, also for bounds that stand beside their parameter.
    pub(super) fn conditions(self, generics: &Value) -> String {
        let beside = list(&generics["params"]).filter_map(|parameter| {
            let it = parameter["kind"].get("type").filter(|it| it["is_synthetic"] != true)?;
            Some((text(&parameter["name"]).to_owned(), self.bounds(&it["bounds"])))
        });
        let after = list(&generics["where_predicates"]).filter_map(|predicate| {
            let it = predicate.get("bound_predicate")?;
            Some((self.ty(&it["type"]), self.bounds(&it["bounds"])))
        });
        let all = beside.chain(after).filter(|(_, bounds)| !bounds.is_empty());
        let mut all: Vec<_> = all.map(|(ty, bounds)| format!("{ty}: {bounds}")).collect();
        all.sort();
        enclose(" where ", all, "")
    }

    pub(super) fn bounds(self, bounds: &Value) -> String {
        let bounds = list(bounds).filter_map(|bound| match variant(bound) {
            ("trait_bound", it) => {
                let maybe = if it["modifier"] == "maybe" { "?" } else { "" };
                Some(format!("{maybe}{}", self.path(&it["trait"])))
            }
            (_, lifetime) => (lifetime == STATIC).then(|| STATIC.to_owned()),
        });
        let mut bounds: Vec<_> = bounds.collect();
        bounds.sort();
        bounds.join(" + ")
    }

    fn call(self, signature: &Value) -> String {
        let inputs = join(&signature["inputs"], ", ", |input| match self.ty(&input[1]) {
            ty if input[0] == "self" => ty.replace("Self", "self"),
            ty => ty,
        });
        format!("({inputs}){}", self.output(&signature["output"]))
    }

    fn output(self, ty: &Value) -> String {
        if ty.is_null() { String::new() } else { format!(" -> {}", self.ty(ty)) }
    }
}

/// The path at which an item is defined. It is the same in the JSON of each crate.
pub(super) fn definition(json: &Value, id: &Value) -> String {
    match &json["paths"][id.to_string()]["path"] {
        Value::Null => format!("{UNNAMED}_"),
        path => join(path, "::", |segment| text(segment).to_owned()),
    }
}

/// The name and the content of an enum's variant.
pub(super) fn variant(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|object| object.iter().next()) {
        Some((name, content)) => (name, content),
        None => (text(value), &Value::Null),
    }
}

pub(super) fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The parts that are not empty, separated by commas; nothing if there is none.
pub(super) fn enclose(open: &str, parts: impl IntoIterator<Item = String>, close: &str) -> String {
    let parts: Vec<_> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    if parts.is_empty() { String::new() } else { format!("{open}{}{close}", parts.join(", ")) }
}

fn join(values: &Value, separator: &str, write: impl Fn(&Value) -> String) -> String {
    list(values).map(write).collect::<Vec<_>>().join(separator)
}

const STATIC: &str = "'static";
