//! Lists of nodes and entries of values as JSON, for applications.

use std::ops::{Deref, DerefMut};

use rs2p_kad::Key;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use super::nodes::{read_node, write_node};
use super::{Contact, Entry};

/// A list of contacts, which serde converts to and from Bytestag's JSON.
///
/// The list has any length, and keeps order and duplicates. One invalid node makes the whole list
/// invalid, and so does a host name in place of an IP address. Zones of IPv6 addresses are omitted.
///
/// ```
/// use rs2p_bytestag::NodeList;
///
/// let json = r#"[{"host":"192.0.2.1","id":"/iTXA/Wtx/tr/Bde/3NMfaisXKg=","port":4000}]"#;
/// let nodes: NodeList = serde_json::from_str(json)?;
/// assert_eq!(nodes[0].address.to_string(), "192.0.2.1:4000");
/// assert_eq!(serde_json::to_value(&nodes)?[0]["port"], 4000);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeList(Vec<Contact>);

impl NodeList {
    /// Sorts the nodes by their distance to `key`, closest first.
    pub fn sort_by_distance(&mut self, key: &Key) {
        self.0.sort_by_key(|node| key.distance(&node.id));
    }
}

impl Deref for NodeList {
    type Target = Vec<Contact>;

    fn deref(&self) -> &Vec<Contact> {
        &self.0
    }
}

impl DerefMut for NodeList {
    fn deref_mut(&mut self) -> &mut Vec<Contact> {
        &mut self.0
    }
}

impl From<Vec<Contact>> for NodeList {
    fn from(nodes: Vec<Contact>) -> Self {
        Self(nodes)
    }
}

impl From<NodeList> for Vec<Contact> {
    fn from(nodes: NodeList) -> Self {
        nodes.0
    }
}

impl Serialize for NodeList {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(write_node))
    }
}

impl<'de> Deserialize<'de> for NodeList {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let read = |(index, node)| {
            read_node(node).flatten().ok_or_else(|| {
                D::Error::custom(format_args!(
                    "invalid node at index {index}: expected an object with `host` (an IP \
                     address), `port` (1 to 65535) and `id` (a key of 20 bytes)"
                ))
            })
        };
        let nodes = Vec::<Value>::deserialize(deserializer)?;
        nodes.iter().enumerate().map(read).collect::<Result<_, _>>().map(Self)
    }
}

/// Writes Bytestag's JSON: an object with `key`, `index`, `size` and `time`.
impl Serialize for Entry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.write().serialize(serializer)
    }
}

/// Reads Bytestag's JSON. `size` and `time` can be missing or `null`.
impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::read(&Value::deserialize(deserializer)?).ok_or_else(|| {
            D::Error::custom(
                "invalid entry: expected an object with `key` and `index` (keys of 20 bytes), and \
                 optionally `size` (an integer) and `time` (a number)",
            )
        })
    }
}
