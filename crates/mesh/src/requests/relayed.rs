//! Answers that other nodes carry to their asker. Where members sign, so does the author of such an answer.

use rs2p_base::{NodeId, Signature};
use rs2p_wire::Value;

use super::message::{Answer, Message, Refusal};
use crate::machine::Mesh;
use crate::messages::requests::{NAME, RELAYED};
use crate::messages::{PROTOCOL, payload};

/// The whole payload, beginning with its sub-flag.
pub(super) fn write(mesh: &Mesh, asker: NodeId, answer: Answer) -> Vec<Value> {
    let number = answer.number;
    let answer = Value::Array(Message::Answer(answer).into_packets());
    let signature = mesh.signer().map(|identity| {
        let signature = identity.sign(&context(mesh), &signed_bytes(asker, &answer));
        Value::Binary(signature.to_bytes().into())
    });
    let [asker, author] = [asker, mesh.id()].map(|id| Value::Binary(id.to_bytes().into()));
    let packets = [NAME.into(), RELAYED.into(), number.into(), asker, author, answer];
    payload(PROTOCOL, packets.into_iter().chain(signature))
}

/// The author and its answer; `None` if the packets are invalid, forged, or for another asker.
pub(super) fn read(mesh: &Mesh, packets: Vec<Value>) -> Option<(NodeId, Answer)> {
    let mut packets = packets.into_iter().skip(1);
    let number = packets.next()?.as_u64()?;
    let mut next_id = || Some(NodeId::from_bytes(packets.next()?.as_slice()?.try_into().ok()?));
    let (asker, author) = (next_id()?, next_id()?);
    if asker != mesh.id() || author == asker || mesh.is_revoked(author) {
        return None;
    }
    let Some(answer) = packets.next() else {
        let result = Err(Refusal::Failed("a relay had no room for its answer".to_owned()));
        return Some((author, Answer { number, result, sent: None }));
    };
    if mesh.signs() {
        let signature = Signature::from_bytes(packets.next()?.as_slice()?.try_into().ok()?);
        if signature.signer(&context(mesh), &signed_bytes(asker, &answer)) != Some(author) {
            return None;
        }
    }
    let Value::Array(packets) = answer else { return None };
    match Message::read(packets)? {
        Message::Answer(answer) => Some((author, answer)),
        Message::Request(_) => None,
    }
}

fn context(mesh: &Mesh) -> String {
    format!("{NAME} {}", mesh.local().protocol_text())
}

fn signed_bytes(asker: NodeId, answer: &Value) -> Vec<u8> {
    let mut bytes = asker.to_bytes().to_vec();
    // Writing to a vector cannot fail.
    let _ = rmpv::encode::write_value(&mut bytes, answer);
    bytes
}

#[cfg(test)]
mod tests {
    use rs2p_base::{Identity, NetworkId};

    use super::*;
    use crate::config::MeshConfig;

    fn member(secret: u8) -> Mesh {
        let identity = Identity::from_secret([secret; 32]);
        let (id, network) = (identity.id(), NetworkId::new("mesh", "noise"));
        Mesh::new(
            id,
            &network,
            None,
            MeshConfig { signer: Some(identity), ..MeshConfig::default() },
            1,
        )
    }

    #[test]
    fn a_relay_can_neither_change_a_signed_answer_nor_pass_it_to_another_asker() {
        let [author, asker, other] = [1, 2, 3].map(member);
        let answer =
            |value: u8| Answer { number: 7, result: Ok(Value::from(value).into()), sent: None };
        let packets = |author, to: &Mesh, value| write(author, to.id(), answer(value)).split_off(2);
        let true_one = packets(&author, &asker, 1);
        assert_eq!(read(&asker, true_one.clone()), Some((author.id(), answer(1))));
        assert_eq!(read(&other, true_one.clone()), None);
        for (place, mut forged) in [
            (2, packets(&author, &other, 1)),
            (3, packets(&other, &asker, 1)),
            (5, packets(&author, &asker, 2)),
        ] {
            forged[place] = true_one[place].clone();
            assert_eq!(read(&asker, forged), None, "{place}");
        }
        assert_eq!(read(&asker, true_one[..5].to_vec()), None);
        let (_, lost) = read(&asker, true_one[..4].to_vec()).unwrap();
        assert!(matches!(lost.result, Err(Refusal::Failed(_))));
    }
}
