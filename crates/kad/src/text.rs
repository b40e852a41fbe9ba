//! Text encodings of keys. Parsing tries hexadecimal, then base32, then base64.

use std::sync::LazyLock;

use data_encoding::{BASE32, BASE64, Encoding, HEXLOWER_PERMISSIVE};

/// The bytes of a text, by the first decoder that takes it: hexadecimal, base32, base64.
pub(crate) fn decode(text: &str) -> Option<Vec<u8>> {
    if !text.is_ascii() {
        return None;
    }
    let text = text.as_bytes();
    HEXLOWER_PERMISSIVE
        .decode(text)
        .ok()
        .or_else(|| from_base32(text))
        .or_else(|| from_base64(text))
}

pub(crate) fn base32(bytes: &[u8]) -> String {
    BASE32.encode(bytes)
}

pub(crate) fn base64(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

fn from_base32(text: &[u8]) -> Option<Vec<u8>> {
    let padding = text.iter().rev().take_while(|sign| **sign == b'=').count();
    if !text.len().is_multiple_of(8) || padding >= 8 {
        return None;
    }
    BASE32_DIGITS.as_ref()?.decode(&text[..text.len() - padding].to_ascii_uppercase()).ok()
}

/// As lenient as Bytestag: foreign characters are skipped, a `=` counts only where one is due, and
/// nothing after the last of them is read.
fn from_base64(text: &[u8]) -> Option<Vec<u8>> {
    let mut digits = Vec::with_capacity(text.len());
    let mut padding = 0;
    for &sign in text {
        if sign == b'=' {
            padding += 1;
            let in_group = digits.len() % 4;
            if in_group >= 2 && in_group + padding >= 4 {
                return BASE64_DIGITS.as_ref()?.decode(&digits).ok();
            }
        } else if sign.is_ascii_alphanumeric() || matches!(sign, b'+' | b'/') {
            padding = 0;
            digits.push(sign);
        }
    }
    BASE64.decode(&digits).ok()
}

static BASE32_DIGITS: LazyLock<Option<Encoding>> = LazyLock::new(|| digits_of(&BASE32));
static BASE64_DIGITS: LazyLock<Option<Encoding>> = LazyLock::new(|| digits_of(&BASE64));

/// An encoding without padding that, like Bytestag, ignores the unused bits of the last digit.
fn digits_of(encoding: &Encoding) -> Option<Encoding> {
    let mut specification = encoding.specification();
    specification.padding = None;
    specification.check_trailing_bits = false;
    specification.encoding().ok()
}
