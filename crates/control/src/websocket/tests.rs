//! The frames of RFC 6455, section 5.7, and invalid ones.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

use super::*;

const HELLO: [u8; 10] = [0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58];

#[test]
fn the_key_of_the_standard_has_its_answer() {
    assert_eq!(accept(b"dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
}

#[tokio::test]
async fn a_ping_between_fragments_is_answered_and_a_close_ends_the_data() {
    let (mut client, node) = duplex(1_024);
    let mut node = WebSocket::new(node, Side::Node);
    for first in [0x01, 0x89, 0x80, 0x88, 0x81] {
        client.write_all(&[&[first][..], &HELLO].concat()).await.unwrap();
    }
    let (mut data, mut answers) = (Vec::new(), Vec::new());
    while let Ok(byte) = node.read_u8().await {
        data.push(byte);
    }
    assert_eq!(data, b"HelloHello");
    node.shutdown().await.unwrap();
    client.read_to_end(&mut answers).await.unwrap();
    assert_eq!(answers, b"\x8a\x05Hello\x88\x02\x03\xe8");
}

#[tokio::test]
async fn bytes_arrive_whole_however_the_frames_are_cut() {
    for (length, piece) in [(125, 1), (126, 3), (70_000, 1_001)] {
        for (from, to) in [(Side::Client, Side::Node), (Side::Node, Side::Client)] {
            let (one, other) = duplex(piece);
            let (mut writer, mut reader) = (WebSocket::new(one, from), WebSocket::new(other, to));
            let (sent, mut read) = (Vec::from_iter((0..251).cycle().take(length)), Vec::new());
            let write = async { writer.write_all(&sent).await.and(writer.shutdown().await) };
            tokio::try_join!(write, reader.read_to_end(&mut read)).unwrap();
            assert!(read == sent);
        }
    }
}

#[test]
fn unmasked_reserved_and_oversized_control_frames_are_refused() {
    for header in [[0x82, 0x01], [0xc2, 0x81], [0x83, 0x81], [0x89, 0xfe], [0x09, 0x81]] {
        assert!(Frame::parse(&header, Side::Node).is_err(), "{header:x?}");
    }
}
