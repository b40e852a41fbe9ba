//! How a struct becomes a part of a reply or an event.

use serde::Serialize;
use serde_json::{Map, Value as Json};

/// A JSON object, with its fields in the order in which they were added.
pub type Object = Map<String, Json>;

/// Some fields of a reply or an event.
pub trait Fields {
    fn add_to(self, object: &mut Object);
}

/// `None` adds no field.
impl<T: Serialize> Fields for T {
    fn add_to(self, object: &mut Object) {
        extend(object, serde_json::json!(self));
    }
}

/// Apart, so that it is compiled once for all structs.
fn extend(object: &mut Object, more: Json) {
    if let Json::Object(fields) = more {
        object.extend(fields);
    }
}
