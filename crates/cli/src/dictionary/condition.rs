//! Conditional writes: the entity tag of a value, and what a write expects of it.

use rs2p_wire::Value;
use serde_json::Value as Json;
use sha2::{Digest as _, Sha256};

use crate::json;

/// The entity tag of a value, from its form in answers. Equal values have equal tags on all nodes.
pub(crate) fn etag(value: &Json) -> String {
    hex::encode(&Sha256::digest(value.to_string())[..16])
}

/// `*` holds for every value, and `TAG,TAG` for the values with these tags. A leading `!` negates
/// it, so `!*` holds for an absent key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Condition<'a>(pub(crate) &'a str);

impl Condition<'_> {
    /// `None` stands for an absent key.
    pub(crate) fn holds(self, value: Option<&Value>) -> bool {
        self.holds_for_tag(value.map(|value| etag(&json::from_value(value))).as_deref())
    }

    pub(crate) fn holds_for_tag(self, tag: Option<&str>) -> bool {
        let (tags, expected) = self.0.strip_prefix('!').map_or((self.0, true), |it| (it, false));
        tag.is_some_and(|tag| tags == "*" || tags.split(',').any(|it| it == tag)) == expected
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_lists_tags_or_any_value_and_can_be_negated() {
        let holds = |word| [None, Some("a"), Some("c")].map(|it| Condition(word).holds_for_tag(it));
        assert_eq!(holds("*"), [false, true, true]);
        assert_eq!(holds("!*"), [true, false, false]);
        assert_eq!(holds("a,b"), [false, true, false]);
        assert_eq!(holds("!a,b"), [true, false, true]);
        assert_eq!(holds(""), [false; 3]);
    }

    #[test]
    fn values_of_different_types_have_different_tags() {
        let values = [Value::from("7"), Value::from(7), Value::Binary(b"7".to_vec())];
        let [text, number, binary] = values.map(|value| etag(&json::from_value(&value)));
        assert!(text != number && number != binary && binary != text);
    }
}
