//! The keys and values in replies and events.
//!
//! These fields can have many megabytes, so each is converted once, and moved into its reply.

use bytes::Bytes;
use rmpv::Value;
use serde_json::Value as Json;

use crate::fields::{Fields, Object};
use crate::{json, key};

/// Of each reply and event about one key.
pub struct OfKey<'a>(pub &'a [u8]);

impl Fields for OfKey<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert("key".to_owned(), key::to_json(self.0));
    }
}

/// Of the event `caught_up`.
pub struct OfPrefix<'a>(pub &'a [u8]);

impl Fields for OfPrefix<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert("prefix".to_owned(), key::to_json(self.0));
    }
}

/// Of each reply and event with one value. Nil stands for an absent key.
pub struct WithValue<'a>(pub &'a Value);

impl Fields for WithValue<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert("value".to_owned(), json::from_value(self.0));
    }
}

/// Of the event `message`.
pub struct Packets<'a>(pub &'a [Value]);

impl Fields for Packets<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert("packets".to_owned(), json::from_values(self.0));
    }
}

/// Of `ls`, `keys`, `ls_page` and `withheld`.
pub struct KeyList<'a>(pub &'a [Bytes]);

impl Fields for KeyList<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert("keys".to_owned(), self.0.iter().map(|key| key::to_json(key)).collect());
    }
}

/// Of `values`.
pub struct ValueList<'a>(pub &'a [(Bytes, Value)]);

impl Fields for ValueList<'_> {
    fn add_to(self, object: &mut Object) {
        object.insert(
            "values".to_owned(),
            self.0.iter().map(|(_, value)| json::from_value(value)).collect(),
        );
    }
}

/// Of `items`, `items_page` and `get_many`.
pub struct ItemList<'a>(pub &'a [(Bytes, Value)]);

impl Fields for ItemList<'_> {
    fn add_to(self, object: &mut Object) {
        let item = |(key, value): &(Bytes, Value)| {
            Json::from([key::to_json(key), json::from_value(value)])
        };
        object.insert("items".to_owned(), self.0.iter().map(item).collect());
    }
}

/// Of `copy`.
pub struct ItemMap<'a>(pub &'a [(Bytes, Value)]);

impl Fields for ItemMap<'_> {
    fn add_to(self, object: &mut Object) {
        let item = |(key, value): &(Bytes, Value)| (key::to_text(key), json::from_value(value));
        object.insert("copy".to_owned(), self.0.iter().map(item).collect());
    }
}
