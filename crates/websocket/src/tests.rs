//! The frames of RFC 6455, section 5.7, and invalid ones.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadHalf, WriteHalf, duplex};

use super::*;

type Halves = (Reader<ReadHalf<DuplexStream>, Half>, Writer<Half>);
type Half = WriteHalf<DuplexStream>;

fn open(stream: DuplexStream, side: Side, messages: Messages) -> Halves {
    let random = |bytes: &mut [u8]| {
        bytes.iter_mut().zip((1..=255).cycle()).for_each(|(byte, number)| *byte = number);
        Ok(())
    };
    let (reader, writer) = tokio::io::split(stream);
    let status = Some(NORMAL_CLOSURE);
    split(reader, writer, Config { side, messages, status, random })
}

/// A frame of a client, whose mask changes nothing.
fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    [&[first, 0x80 | payload.len() as u8, 0, 0, 0, 0], payload].concat()
}

/// What a server reads of these frames, one byte at a time, and what it sends up to its shutdown.
async fn serve(frames: &[Vec<u8>]) -> (Vec<u8>, Vec<u8>) {
    let (mut client, server) = duplex(1_024);
    let (mut reader, mut writer) = open(server, Side::Server, Messages::Short);
    client.write_all(&frames.concat()).await.unwrap();
    client.shutdown().await.unwrap();
    let (mut data, mut answers) = (Vec::new(), Vec::new());
    while let Ok(byte) = reader.read_u8().await {
        data.push(byte);
    }
    writer.shutdown().await.unwrap();
    client.read_to_end(&mut answers).await.unwrap();
    (data, answers)
}

#[tokio::test]
async fn a_ping_between_fragments_is_answered_and_a_close_ends_the_data() {
    let hello = |first| vec![first, 0x85, 0x37, 0xfa, 0x21, 0x3d, 0x7f, 0x9f, 0x4d, 0x51, 0x58];
    let close = frame(0x88, b"\x03\xe8bye");
    let (data, answers) = serve(&[hello(0x01), hello(0x89), hello(0x80), close, hello(0x81)]).await;
    assert_eq!(data, b"HelloHello");
    assert_eq!(answers, b"\x8a\x05Hello\x88\x02\x03\xe8");
}

#[tokio::test]
async fn an_end_is_an_error_unless_it_follows_a_whole_message() {
    let first = frame(0x01, b"clear users/");
    let whole = [first.clone(), frame(0x80, b"old/\n")].concat();
    let cuts = (1..whole.len()).map(|length| (whole[..length].to_vec(), false));
    let closed = |bytes: &[u8]| [bytes, &frame(0x88, b"")].concat();
    for (bytes, is_whole) in
        cuts.chain([(closed(&first), false), (closed(&whole), true), (whole.clone(), true)])
    {
        let (mut client, server) = duplex(1_024);
        let (mut reader, _writer) = open(server, Side::Server, Messages::Short);
        client.write_all(&bytes).await.unwrap();
        client.shutdown().await.unwrap();
        assert_eq!(reader.read_to_end(&mut Vec::new()).await.is_ok(), is_whole, "{bytes:x?}");
    }
}

#[tokio::test]
async fn a_character_can_be_split_between_fragments() {
    let text = "成".as_bytes();
    let frames = [frame(0x01, &text[..1]), frame(0x80, &text[1..]), frame(0x82, b"\xff")];
    assert_eq!(serve(&frames).await.0, [text, b"\xff"].concat());
}

#[tokio::test]
async fn each_violation_closes_the_connection_with_its_status() {
    let long = |length: u64| [&[0x82, 0xff][..], &length.to_be_bytes(), &[0; 4]].concat();
    for (invalid, status) in [
        (vec![0x82, 0], 1_002_u16),
        (frame(0xc2, b""), 1_002),
        (frame(0x83, b""), 1_002),
        (frame(0x09, b""), 1_002),
        (vec![0x89, 0xfe, 0, 126, 0, 0, 0, 0], 1_002),
        (frame(0x80, b"no start"), 1_002),
        (frame(0x02, b"").repeat(2), 1_002),
        (frame(0x88, b"\x03"), 1_002),
        (frame(0x88, b"\x03\xed"), 1_002),
        (long(u64::MAX), 1_002),
        (frame(0x81, b"\xff"), 1_007),
        (frame(0x81, b"\xe6\x88"), 1_007),
        (frame(0x88, b"\x03\xe8\xff"), 1_007),
    ] {
        let (data, answers) = serve(&[frame(0x82, b"valid"), invalid.clone()]).await;
        assert!(data.starts_with(b"valid"), "{invalid:x?}");
        assert_eq!(answers, [[0x88, 2], status.to_be_bytes()].concat(), "{invalid:x?}");
    }
}

#[tokio::test]
async fn bytes_arrive_whole_however_the_frames_are_cut() {
    for (length, piece) in [(125, 1), (126, 3), (70_000, 1_001)] {
        for (from, to, messages) in [
            (Side::Client, Side::Server, Messages::Short),
            (Side::Client, Side::Server, Messages::Whole),
            (Side::Server, Side::Client, Messages::Short),
        ] {
            let (one, other) = duplex(piece);
            let (mut writer, mut reader) =
                (open(one, from, messages).1, open(other, to, messages).0);
            let (sent, mut read) = (Vec::from_iter((0..251).cycle().take(length)), Vec::new());
            let write = async { writer.write_all(&sent).await.and(writer.shutdown().await) };
            tokio::try_join!(write, reader.read_to_end(&mut read)).unwrap();
            assert!(read == sent);
        }
    }
}
