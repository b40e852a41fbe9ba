//! Tests against datagrams, node lists and value lists captured from Bytestag.

use serde_json::json;

use super::nodes::{read_nodes, write_node};
use super::*;
use crate::files::vectors::{Case, cases, hex_key};

/// Numbers say the same however they are written: Bytestag writes whole seconds without a point.
fn is_same(ours: &Value, theirs: &Value) -> bool {
    match (ours, theirs) {
        (Value::Number(ours), Value::Number(theirs)) => ours.as_f64() == theirs.as_f64(),
        (Value::Array(ours), Value::Array(theirs)) => {
            let pairs = || ours.iter().zip(theirs);
            ours.len() == theirs.len() && pairs().all(|(ours, theirs)| is_same(ours, theirs))
        }
        (Value::Object(ours), Value::Object(theirs)) => {
            let same = |(name, theirs): (&String, &Value)| {
                ours.get(name).is_some_and(|ours| is_same(ours, theirs))
            };
            ours.len() == theirs.len() && theirs.iter().all(same)
        }
        _ => ours == theirs,
    }
}

/// The packet written anew, as a JSON object.
fn written(packet: Packet, theirs: &Value) -> Value {
    let datagram = match packet {
        Packet::Request(Request { sender, request_id, version, ask, .. }) => {
            assert_eq!(version, None);
            let request_id = request_id.as_str().map(|request_id| request_id.parse().unwrap());
            request(&sender.unwrap(), &ask, request_id.as_ref(), None)
        }
        Packet::Piece { transfer, chunk: Some(data), request_id } => {
            let request_id = request_id.unwrap().as_str().unwrap().parse().unwrap();
            chunk(&transfer, &data, &request_id)
        }
        Packet::Piece { transfer, chunk: None, request_id: None } => end(&transfer),
        Packet::Reply(Reply { request_id, sender: None, body }) => {
            let transfer = body["xfer_id"].as_str().unwrap();
            confirmation(transfer, request_id.to_base64().into())
        }
        Packet::Reply(Reply { request_id, sender: Some(sender), body }) => {
            Answer::read(&body).write(&sender, request_id.to_base64().into())
        }
        Packet::Piece { .. } => panic!("an end with a request_id: {theirs}"),
    };
    Value::Object(datagram::decode(&datagram).unwrap())
}

#[test]
fn every_real_datagram_is_read_and_written_again_with_the_same_meaning() {
    let cases = cases("packets");
    assert_eq!(cases.len(), 31);
    for case in cases {
        let theirs = &case.value["json"];
        let object = datagram::decode(&case.bytes("raw_hex")).unwrap();
        assert_eq!(Value::Object(object.clone()), *theirs, "{}", case.id);
        let packet = Packet::read(object).unwrap();
        if let Packet::Request(request) = &packet {
            assert_ne!(request.ask, Ask::Unknown, "{}", case.id);
        }
        let ours = written(packet, theirs);
        let mut theirs = theirs.clone();
        if theirs["rpc"] == "store" {
            // Bytestag reads whole seconds, and so do we write them.
            theirs["timestmp"] = (theirs["timestmp"].as_f64().unwrap() as i64).into();
        }
        assert!(is_same(&ours, &theirs), "{}: {ours} for {theirs}", case.id);
    }
}

fn of_kind(kind: &str, count: usize) -> Vec<Case> {
    let all = cases("models").into_iter();
    let chosen: Vec<_> = all.filter(|case| case.value["kind"] == kind).collect();
    assert_eq!(chosen.len(), count, "{kind}");
    chosen
}

fn contact(node: &Value) -> Contact {
    let address = format!("{}:{}", node["host"].as_str().unwrap(), node["port"]);
    Contact::new(hex_key(&node["id_hex"]), address.parse().unwrap())
}

#[test]
fn lists_of_nodes_are_written_as_the_reference_writes_them() {
    for case in of_kind("node_list_dump", 4) {
        let nodes: Vec<_> = case.value["nodes"].as_array().unwrap().iter().map(contact).collect();
        let written: Value = nodes.iter().map(write_node).collect();
        assert_eq!(written, case.value["expect"]["json"], "{}", case.id);
        assert_eq!(read_nodes(&written).unwrap(), nodes, "{}", case.id);
        let list = NodeList::from(nodes);
        assert_eq!(serde_json::to_value(&list).unwrap(), written, "{}", case.id);
        assert_eq!(serde_json::from_value::<NodeList>(written).unwrap(), list, "{}", case.id);
    }
}

#[test]
fn lists_of_nodes_are_read_as_the_reference_reads_them() {
    for case in of_kind("node_list_load", 14) {
        let read = read_nodes(&case.value["json"]);
        // An application gets an error for a host name, and never a shorter list.
        let list = serde_json::from_value::<NodeList>(case.value["json"].clone());
        let whole = read.clone().filter(|_| case.id != "nodes-load-hostname");
        assert_eq!(list.ok().map(Vec::from), whole, "{}", case.id);
        let expect = &case.value["expect"];
        match case.id.as_str() {
            // A host name is left out: no answer could ever be told to come from it (D18).
            "nodes-load-hostname" => assert_eq!(read, Some(vec![]), "{}", case.id),
            // `true` is no port.
            "nodes-load-porttrue" => assert_eq!(read, None, "{}", case.id),
            _ if expect["ok"] == false => assert_eq!(read, None, "{}", case.id),
            _ => {
                let nodes = expect["nodes"].as_array().unwrap().iter().map(contact);
                assert_eq!(read.unwrap(), nodes.collect::<Vec<_>>(), "{}", case.id);
            }
        }
    }
}

#[test]
fn nodes_are_sorted_as_the_reference_sorts_them() {
    for case in of_kind("node_list_sort", 3) {
        let target = hex_key(&case.value["target_hex"]);
        let nodes = case.value["nodes"].as_array().unwrap().iter().map(contact);
        let mut nodes = NodeList::from(nodes.collect::<Vec<_>>());
        nodes.sort_by_distance(&target);
        let expected = case.value["expect"].as_array().unwrap().iter().map(hex_key);
        let ids: Vec<_> = nodes.iter().map(|node| node.id).collect();
        assert_eq!(ids, expected.collect::<Vec<_>>(), "{}", case.id);
    }
}

#[test]
fn a_node_list_of_an_application_has_any_length_and_names_its_invalid_node() {
    let node = |port| Contact::new(Key::new([1; 20]), SocketAddr::from(([0xfd; 16], port)));
    let mut list = NodeList::from((1..=100).map(node).collect::<Vec<_>>());
    let read = |list: &NodeList| serde_json::from_str(&serde_json::to_string(list).unwrap());
    assert_eq!(read(&list).ok().as_ref(), Some(&list));
    list.push(node(0));
    assert!(read(&list).unwrap_err().to_string().starts_with("invalid node at index 100"));
}

fn info(info: &Value) -> Entry {
    let id = ValueId { key: hex_key(&info["key_hex"]), index: hex_key(&info["index_hex"]) };
    Entry { id, size: info["size"].as_i64(), stamp: info["time"].as_f64() }
}

#[test]
fn lists_of_values_are_written_as_the_reference_writes_them() {
    for case in of_kind("kvp_info_list_dump", 5) {
        let infos: Vec<_> = case.value["infos"].as_array().unwrap().iter().map(info).collect();
        let written: Value = infos.iter().map(Entry::write).collect();
        assert!(is_same(&written, &case.value["expect"]["json"]), "{}: {written}", case.id);
        assert_eq!(read_entries(&written).unwrap(), infos, "{}", case.id);
        assert_eq!(serde_json::to_value(&infos).unwrap(), written, "{}", case.id);
    }
}

#[test]
fn lists_of_values_are_read_as_the_reference_reads_them() {
    for case in of_kind("kvp_info_list_load", 11) {
        let read = read_entries(&case.value["json"]);
        let list = serde_json::from_value::<Vec<Entry>>(case.value["json"].clone());
        assert_eq!(list.ok(), read, "{}", case.id);
        let expect = &case.value["expect"];
        if expect["ok"] == false || case.id == "kvp-load-sizetrue" {
            // `true` is no size.
            assert_eq!(read, None, "{}", case.id);
        } else {
            let infos = expect["infos"].as_array().unwrap().iter().map(info);
            assert_eq!(read, Some(infos.collect()), "{}", case.id);
        }
    }
}

#[test]
fn only_texts_are_keys() {
    let all = cases("keys").into_iter();
    let all: Vec<_> = all.filter(|case| case.value["kind"] == "parse_json").collect();
    assert_eq!(all.len(), 4);
    for case in all {
        // Where Bytestag makes up a random key, it is a defect (D16).
        assert_eq!(key(&case.value["value"]), None, "{}", case.id);
    }
}

/// Nothing of the extension is in a packet that is not to have it.
#[test]
fn without_the_extension_its_members_are_not_written() {
    let own = Key::new([1; 20]);
    let id = ValueId::plain(own);
    let value = None;
    for ask in [
        Ask::Ping,
        Ask::FindNode { key: own },
        Ask::FindValue { key: own, index: None, wants_nodes: false },
        Ask::GetValue { id, transfer: "t".into(), offset: 1 },
        Ask::Store { id, size: 1, stamp: 1, value, wants_nodes: false },
    ] {
        let object = datagram::decode(&request(&own, &ask, Some(&own), None)).unwrap();
        assert!(object.keys().all(|member| !member.starts_with("rs2p")), "{object:?}");
    }
    let object = datagram::decode(&Answer::default().write(&own, json!("q"))).unwrap();
    assert_eq!(object.keys().collect::<Vec<_>>(), ["netid", "nodeid", "reply_id"]);
}
