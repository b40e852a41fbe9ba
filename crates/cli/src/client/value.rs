//! Arguments that depend on this process: values from a file or from standard input, and paths.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::json::MAX_VALUE;
use rs2p_control::line::MAX_LINE;
use rs2p_control::words::JSON;

/// A value as the node reads it: what a file or standard input holds, byte by byte.
pub(super) fn value_word(word: String) -> Result<String, Error> {
    let (name, read) = match word.strip_prefix('@') {
        Some(path) => (path, File::open(path).and_then(read)),
        None if word == "-" => ("standard input", read(io::stdin())),
        None => return Ok(word),
    };
    read.map_err(|error| {
        let is_large = error.kind() == io::ErrorKind::FileTooLarge;
        let kind = if is_large { ErrorKind::TooLarge } else { ErrorKind::Failed };
        Error::new(kind, format!("cannot read {name}: {error}"))
    })
}

/// As [`value_word`], but text from a file stands for any value that `get` prints so.
pub(super) fn printed_word(word: String) -> Result<String, Error> {
    let is_read = word == "-" || word.starts_with('@');
    let word = value_word(word)?;
    match word.strip_prefix(JSON).map(serde_json::from_str::<String>) {
        Some(Ok(text)) if is_read && !text.starts_with(JSON) => Ok(text),
        _ => Ok(word),
    }
}

/// A path as another process finds it.
pub(super) fn path_word(path: &Path) -> Result<String, Error> {
    let absolute = std::path::absolute(path).map_err(Error::failed)?;
    absolute.into_os_string().into_string().map_err(|path| {
        Error::usage(format!("the path {} is not UTF-8", Path::new(&path).display()))
    })
}

fn read(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.take(MAX_VALUE as u64 + 1).read_to_end(&mut bytes)?;
    let too_large = |limit: String| {
        io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("it is too large for a value: {limit}. Split it, or send it with `rs2p share`"),
        )
    };
    if bytes.len() > MAX_VALUE {
        return Err(too_large(format!("the limit is {MAX_VALUE} bytes")));
    }
    match String::from_utf8(bytes) {
        Ok(text) if text.bytes().map(escaped_length).sum::<usize>() > MAX_LINE => {
            Err(too_large(format!("its control characters take it over {MAX_LINE} bytes")))
        }
        Ok(text) => Ok(format!("json:{}", serde_json::Value::from(text))),
        Err(error) => {
            let mut word = hex::encode(error.into_bytes());
            word.insert_str(0, "json:{\"bin\":\"");
            Ok(word + "\"}")
        }
    }
}

/// In a JSON string within the JSON string of a command line.
fn escaped_length(byte: u8) -> usize {
    match byte {
        b'\x08' | b'\t' | b'\n' | b'\x0c' | b'\r' => 3,
        b'"' | b'\\' => 4,
        ..b' ' => 7,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use rs2p_control::{json, words};

    proptest! {
        #[test]
        fn every_file_comes_back_byte_by_byte(bytes in prop_oneof![
            vec(any::<u8>(), 0..16),
            "(json:|hex:|@|-|\u{feff}|\\{\"bin\":\"00\"\\})?(?s:.){0,8}".prop_map(String::into_bytes),
        ]) {
            let line = serde_json::json!(["set", read(&bytes[..]).unwrap()]).to_string();
            let value = words::value(&rs2p_control::line::words_of(&line, false, &[]).unwrap()[1]).unwrap();
            let answer = json::from_value(&value);
            let raw = answer.as_str().map_or_else(|| json::to_bytes(&answer), Vec::from);
            prop_assert_eq!(raw, bytes);
        }
    }

    #[test]
    fn an_endless_input_is_refused_while_it_is_read() {
        assert!(read(io::repeat(0xff)).unwrap_err().to_string().contains("too large"));
    }
}
