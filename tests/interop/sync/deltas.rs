//! Deltas: entries that are merged into a value.

use serde_json::{Value as Json, json};

use rs2p::sync::WriteError;

use crate::node::Dialling;
use crate::peer::Kind;
use crate::run;
use crate::sync::dictionary::Dictionary;
use crate::values::alike;

async fn deltas_are_merged_at_both(kind: Kind, dialling: Dialling) {
    let (mut ours, mut peer) = Dictionary::with_peer(kind, dialling).await;
    let nested = json!({"list": [1, {"bin": "00"}], "none": null});
    let whole = json!({"a": 1, "b": 3, "c": nested});

    // To a new key, and then to what it has become.
    let key = json!("of ours");
    assert_eq!(ours.delta(&key, &json!({"a": 1, "b": 2})).await, json!({"a": 1, "b": 2}));
    let told = peer.updates(&key, &json!({"a": 1, "b": 2})).await;
    assert_eq!(told["owner"], ours.id().to_string());
    assert_eq!(told["timestamp"], ours.entry(&key).meta.timestamp);
    ours.delta(&key, &json!({"b": 3, "c": nested})).await;
    peer.updates(&key, &whole).await;
    assert!(alike(&peer.get(&key).await, &whole));

    let key = json!("of theirs");
    peer.delta(&key, &json!({"a": 1, "b": 2})).await;
    let told = ours.updates(&key, &json!({"a": 1, "b": 2})).await;
    assert_eq!(told["owner"], peer.id);
    peer.delta(&key, &json!({"b": 3, "c": nested})).await;
    ours.updates(&key, &whole).await;

    // To a map that was set.
    let key = json!("set");
    ours.set(&key, &json!({"a": 0, "d": {"e": 1}})).await;
    ours.delta(&key, &json!({"d": null})).await;
    peer.updates(&key, &json!({"a": 0, "d": null})).await;
    // A delta of nothing is a write, too.
    ours.delta(&key, &json!({})).await;
    peer.until("a third update", |log| {
        let of_key = log.iter().filter(|it| it["event"] == "update" && it["value"]["a"] == 0);
        (of_key.count() == 3).then_some(())
    })
    .await;
    ours.finish(&[peer.node_id()]).await;
    peer.finish_dictionary().await;
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn deltas_are_merged_at_py2p_and_here() {
    run(async {
        for dialling in Dialling::BOTH {
            deltas_are_merged_at_both(Kind::Py, dialling).await;
        }
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn deltas_are_merged_at_js2p_and_here() {
    run(async {
        for dialling in Dialling::BOTH {
            deltas_are_merged_at_both(Kind::Js, dialling).await;
        }
    });
}

#[test]
#[ignore = "cargo xtask interop runs it"]
fn a_delta_to_what_is_no_map_is_refused_on_both_sides() {
    run(async {
        for kind in Kind::BOTH {
            let (mut ours, mut peer) = Dictionary::with_peer(kind, Dialling::Us).await;
            let (key, theirs) = (json!("of ours"), json!("of theirs"));
            ours.set(&key, &json!("text")).await;
            peer.updates(&key, &json!("text")).await;
            peer.set(&theirs, &json!(17)).await;
            ours.updates(&theirs, &json!(17)).await;
            let refusal = ours.try_delta(&key, &json!({"a": 1})).await.expect_err("no map");
            assert!(
                matches!(refusal.downcast_ref(), Some(WriteError::NotAMap { .. })),
                "{refusal}"
            );
            let refusal = peer.try_delta(&theirs, &json!({"a": 1})).await.expect_err("no map");
            assert!(refusal.contains("non-mapping"), "{refusal}");
            assert_eq!((ours.get(&key), ours.get(&theirs)), (json!("text"), json!(17)));
            ours.finish(&[peer.node_id()]).await;
            peer.finish_dictionary().await;
        }
    });
}

/// js2p merges into anything that is an object to it, and tells everybody.
#[test]
#[ignore = "cargo xtask interop runs it"]
fn a_delta_of_js2p_to_a_list_changes_nothing_here() {
    run(async {
        let (mut ours, mut peer) = Dictionary::with_peer(Kind::Js, Dialling::Us).await;
        let key = json!("list");
        peer.set(&key, &json!([1, 2])).await;
        ours.updates(&key, &json!([1, 2])).await;
        peer.delta(&key, &json!({"a": 1})).await;
        peer.set(&json!("last"), &json!(1)).await;
        ours.updates(&json!("last"), &json!(1)).await;
        assert_eq!((ours.get(&key), ours.times_told(&key)), (json!([1, 2]), 1));
        assert_eq!(ours.socket.status().expect("it runs").counts.lost, 1);
        ours.finish(&[peer.node_id()]).await;
        peer.finish_dictionary().await;
    });
}

/// Entries whose keys are numbers or binary: js2p knows text only.
#[test]
#[ignore = "cargo xtask interop runs it"]
fn entries_of_any_key_are_merged_at_py2p_and_here() {
    run(async {
        let (mut ours, mut peer) = Dictionary::with_peer(Kind::Py, Dialling::Us).await;
        let key = json!({"bin": "ff"});
        ours.delta(&key, &json!({"map": [[1, "one"], [{"bin": "00"}, "bytes"]]})).await;
        ours.delta(&key, &json!({"map": [[1, "uno"], [2, "two"]]})).await;
        let whole = json!({"map": [[1, "uno"], [{"bin": "00"}, "bytes"], [2, "two"]]});
        peer.updates(&key, &whole).await;
        // Here, maps are ordered by their keys.
        let sorted = json!({"map": [[1, "uno"], [2, "two"], [{"bin": "00"}, "bytes"]]});
        assert_eq!(ours.get(&key), sorted);
        let theirs: Json = json!({"bin": "fe"});
        peer.delta(&theirs, &json!({"map": [[1, "one"]]})).await;
        peer.delta(&theirs, &json!({"map": [[1, "uno"], [2, "two"]]})).await;
        ours.updates(&theirs, &json!({"map": [[1, "uno"], [2, "two"]]})).await;
        ours.finish(&[peer.node_id()]).await;
        peer.finish_dictionary().await;
    });
}
