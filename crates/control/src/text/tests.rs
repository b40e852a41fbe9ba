//! Tests of whole texts, streams and lines.

use proptest::prelude::*;

use super::*;

/// Gives one byte at a time, as a pipe may.
struct Slow<'a>(&'a [u8]);

impl Read for Slow<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(&mut buffer[..1])
    }
}

/// Fails the test where a pipe or a terminal would wait.
struct Waits;

impl Read for Waits {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        panic!("this read would wait")
    }
}

fn all(mut lines: Lines<impl Read>) -> Result<Vec<String>, (u64, LineError)> {
    let all: Result<_, _> = std::iter::from_fn(|| lines.next().transpose()).collect();
    all.map_err(|error| (lines.number(), error))
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn encodings(text: &str) -> [Vec<u8>; 4] {
    let marked = format!("{MARK}{text}");
    let [little, big] = [u16::to_le_bytes, u16::to_be_bytes].map(|bytes| utf16(&marked, bytes));
    [text.into(), marked.into(), little, big]
}

#[test]
fn every_encoding_and_line_ending_gives_the_same_lines() {
    // The code units of U+0A0D contain the bytes of CR and LF. U+FFFD is a valid character.
    let lines = ["a", "", "é\u{a0d}😀\u{fffd}"];
    for (end, last) in [("\n", ""), ("\n", "\n"), ("\r\n", ""), ("\r\n", "\r\n")] {
        let text = lines.join(end) + last;
        for bytes in encodings(&text) {
            assert_eq!(all(Lines::new(&bytes[..], 100)).unwrap(), lines, "{bytes:?}");
            assert_eq!(all(Lines::of_script(Slow(&bytes), 100)).unwrap(), lines, "{bytes:?}");
            assert_eq!(read(&bytes[..], 100).unwrap().checked().unwrap(), text);
        }
    }
}

#[test]
fn other_forms_are_refused_with_their_line_and_cause() {
    let cases: [(&[u8], usize, Fault); 9] = [
        (b"a\r\ncaf\xe9\n", 2, Fault::Encoding),
        (b"a\ncaf\xc3", 2, Fault::Encoding),
        (b"\xff\xfea\0\n\0b", 2, Fault::Encoding),
        (b"\xff\xfe\0\xd8\n\0", 1, Fault::Encoding),
        (b"a\0\n\0", 1, Fault::Zero),
        (b"\0a\0\n", 1, Fault::Zero),
        (b"\xff\xfe\0\0a\0\0\0", 1, Fault::Zero),
        (b"# a\rb\r", 1, Fault::Return),
        (b"a\nb\rc\n", 2, Fault::Return),
    ];
    for (bytes, number, fault) in cases {
        assert_eq!(read(bytes, 100).unwrap().checked(), Err(FaultyLine { number, fault }));
        for lines in [Lines::new(bytes, 100), Lines::of_script(bytes, 100)] {
            let Err((at, LineError::Fault(found))) = all(lines) else { panic!("{bytes:?}") };
            assert_eq!((at, found), (number as u64, fault), "{bytes:?}");
        }
    }
}

#[test]
fn only_a_comment_of_a_secret_can_have_another_encoding() {
    let check = |bytes: &[u8]| read(bytes, 100).unwrap().checked_except_comments();
    assert_eq!(check(b"# B\xfcro\nkey\n").unwrap(), "# B\u{fffd}ro\nkey\n");
    assert_eq!(check(b"# a\nkey\xa0\n"), Err(FaultyLine { number: 2, fault: Fault::Encoding }));
}

#[test]
fn only_the_zero_byte_that_follows_the_last_line_of_a_secret_is_ignored() {
    let checked = |bytes: &[u8]| super::read(bytes, 100).unwrap().checked_except_comments();
    assert_eq!(checked(b"secret\n\0").unwrap(), "secret\n");
    assert_eq!(checked(b"secr\0\0\0").unwrap_err().fault, super::Fault::Zero);
}

#[test]
fn a_script_continues_after_a_bad_line_and_keeps_a_quoted_return() {
    let mut lines = Lines::of_script(&b"a '\r'\r\ntoo long a line\n\xff \xff\nb\n"[..], 8);
    assert_eq!(lines.next().unwrap().unwrap(), "a '\r'");
    assert!(matches!(lines.next(), Err(LineError::TooLong(8))));
    assert!(matches!(lines.next(), Err(LineError::Fault(Fault::Encoding))));
    assert_eq!((lines.next().unwrap().unwrap(), lines.number()), ("b".to_owned(), 4));
}

#[test]
fn the_limit_of_a_line_excludes_its_ending() {
    assert_eq!(all(Lines::new(&b"abc\r\nabc\nabc"[..], 3)).unwrap(), ["abc"; 3]);
    assert!(matches!(all(Lines::new(&b"abcd\n"[..], 3)), Err((1, LineError::TooLong(3)))));
}

#[test]
fn a_short_line_is_returned_without_waiting_for_more() {
    let mut lines = Lines::of_script(b"?\n".chain(Waits), 100);
    assert_eq!(lines.next().unwrap().unwrap(), "?");
    assert!(lines.is_drained());
}

#[test]
fn the_first_end_of_input_counts() {
    struct Terminal(&'static [u8], bool);
    impl Read for Terminal {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            assert!(!self.1, "this read would wait");
            self.1 = self.0.is_empty();
            self.0.read(buffer)
        }
    }
    assert!(all(Lines::new(Terminal(b"", false), 100)).unwrap().is_empty());
    assert_eq!(all(Lines::new(Terminal(b"a", false), 100)).unwrap(), ["a"]);
}

#[test]
fn endless_input_is_refused_while_it_is_read() {
    let error = read(io::repeat(b'x'), 1 << 20).err().unwrap();
    assert_eq!(error.to_string(), "it is larger than 1 MiB");
    let lines = Lines::new(b"a\n".chain(io::repeat(b'x')), 100);
    assert!(matches!(all(lines), Err((2, LineError::TooLong(100)))));
}

#[test]
fn a_stream_is_the_same_wherever_a_pipe_splits_it() {
    for bytes in encodings("aé😀\u{feff}\r\n\u{feff}😀") {
        for (first, second) in (0..bytes.len()).map(|at| bytes.split_at(at)) {
            let read = io::read_to_string(Decoded::new(first.chain(second)));
            assert_eq!(read.unwrap(), "aé😀\u{feff}\r\n😀");
        }
        assert!(io::read_to_string(Decoded::new(&bytes[..bytes.len() - 1])).is_err());
    }
}

#[test]
fn a_text_that_grows_beyond_a_chunk_is_whole() {
    let text = "語".repeat(50_000);
    for bytes in encodings(&text) {
        assert!(io::read_to_string(Decoded::new(&bytes[..])).unwrap() == text);
    }
}

proptest! {
    #[test]
    fn any_bytes_have_the_same_first_faulty_line_as_a_whole_and_as_a_stream(
        bytes in prop::collection::vec(prop::sample::select(&b"a\r\n\0\xff\xfe\xd8\xc3\xa9"[..]), 0..12),
    ) {
        let whole = read(&bytes[..], 100).unwrap().checked().err().map(|line| line.number as u64);
        let mut lines = Lines::new(Slow(&bytes), 100);
        let mut first = None;
        while let Some(line) = lines.next().transpose() {
            if line.is_err() {
                first.get_or_insert(lines.number());
            }
        }
        prop_assert_eq!(first, whole);
    }
}
