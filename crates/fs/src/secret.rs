//! Recognises the files that must not be shared or replaced by mistake.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

/// What a secret file contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Secret {
    /// The key of a network.
    NetworkKey,
    /// The key of a network's administrator.
    Admin,
    /// A token of the HTTP interface.
    Token,
    /// The store of a node, or its backup.
    Store,
    /// A private key in PEM, as TLS, OpenSSH and PGP use it.
    Pem,
    /// A secret without a label, or merely a checksum.
    Digits,
}

impl Secret {
    /// Begins the comment in a key file.
    pub const KEY_LABEL: &str = "# This is the secret key of an rs2p network";
    /// Precedes the digits of an administrator's key.
    pub const ADMIN_LABEL: &str = "rs2p-admin-2 ";
    /// It is a part of the token, because scripts send the whole file.
    pub const TOKEN_LABEL: &str = "rs2p-token-";
    /// The name of the token that a node creates.
    pub const TOKEN_FILE: &str = "http-token";

    /// Reads the beginning of a regular file.
    #[must_use]
    pub fn at(path: &Path) -> Option<Self> {
        let (file, mut beginning) = (path.is_file().then(|| File::open(path))?.ok()?, Vec::new());
        file.take(BEGINNING).read_to_end(&mut beginning).ok()?;
        Self::of(path, &beginning)
    }

    /// Whether a share has to leave this file out.
    #[must_use]
    pub fn is_at(path: &Path) -> bool {
        Self::at(path).is_some_and(|secret| secret != Self::Digits)
    }

    /// Judges the beginning of a file. A text that only mentions a label is not a secret.
    #[must_use]
    pub fn of(path: &Path, beginning: &[u8]) -> Option<Self> {
        if beginning.starts_with(STORE_LABEL) {
            return Some(Self::Store);
        }
        // A byte order mark selects UTF-16, as it does for the program.
        let (text, _, _) = encoding_rs::UTF_8.decode(beginning);
        let lines = || {
            let all =
                text.split(['\n', '\r']).map(|line| line.trim_start_matches('\u{feff}').trim());
            all.filter(|line| !line.is_empty() && !line.starts_with('#'))
        };
        let has = |label: &str| {
            text.contains(label)
                && lines()
                    .filter_map(|line| line.strip_prefix(label)?.split_whitespace().next())
                    .any(is_digits)
        };
        // The whole name counts as well, as in `/run/secrets/key`.
        let is_named = |name: &str| path.extension().or(path.file_name()) == Some(name.as_ref());
        let first = lines().next()?;
        if has(Self::ADMIN_LABEL) {
            Some(Self::Admin)
        } else if has(Self::TOKEN_LABEL)
            || path.ends_with(Self::TOKEN_FILE)
            || is_named("token") && lines().all(is_token)
        {
            Some(Self::Token)
        } else if !is_digits(first) {
            let is_pem = PEM_BEGINNINGS.iter().any(|start| first.starts_with(start));
            let is_key =
                |line: &str| line.starts_with("-----BEGIN ") && line.contains("PRIVATE KEY");
            (is_pem && lines().any(is_key) || embeds_private_key(&text)).then_some(Self::Pem)
        } else if is_named("admin") {
            Some(Self::Admin)
        } else if is_named("key")
            || text.contains(Self::KEY_LABEL)
            || lines().any(|line| line.starts_with("members ") || line.starts_with("admin "))
        {
            Some(Self::NetworkKey)
        } else {
            Some(Self::Digits)
        }
    }

    /// Names it within a sentence.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::NetworkKey => "a network key",
            Self::Admin => "the key of an administrator",
            Self::Token => "an HTTP token",
            Self::Store => "the store of a node",
            Self::Pem => "a private key",
            Self::Digits => "digits that may be a key or a token",
        }
    }
}

/// Whether the label of a private key is followed by its content, as in a string of JSON or YAML.
fn embeds_private_key(text: &str) -> bool {
    text.split("PRIVATE KEY-----").skip(1).any(|rest| {
        let rest = rest.trim_start_matches("\\r").trim_start_matches("\\n").trim_start();
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
        rest.bytes().take_while(is_base64).count() >= PEM_LINE
    })
}

fn is_digits(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether a line is one long word, which a mark can follow.
fn is_token(line: &str) -> bool {
    let words: Vec<&str> = line.split_whitespace().collect();
    matches!(words[..], [token] | [token, _] if token.len() >= 16)
}

/// Enough for a private key that follows its chain of certificates.
const BEGINNING: u64 = 16 << 10;

/// The characters in a full line of PEM.
const PEM_LINE: usize = 64;

const STORE_LABEL: &[u8] = b"rs2p-store file";

/// `openssl pkcs12` writes attributes before each block.
const PEM_BEGINNINGS: [&str; 2] = ["-----BEGIN ", "Bag Attributes"];

#[cfg(test)]
mod tests {
    use super::*;

    fn of(name: &str, text: &str) -> Option<Secret> {
        Secret::of(name.as_ref(), text.replace("DIGITS", &"1f".repeat(32)).as_bytes())
    }

    #[test]
    fn secrets_are_recognised_by_their_labels_or_their_names() {
        let chain = "-----BEGIN CERTIFICATE-----\nAA\n-----BEGIN EC PRIVATE KEY-----\nAA\n";
        for (name, text, secret) in [
            ("a", "# mine\r\nDIGITS\r\nmembers trusted\r\n", Secret::NetworkKey),
            ("friends.key", "DIGITS\n", Secret::NetworkKey),
            ("a", "rs2p-admin-2 DIGITS", Secret::Admin),
            ("friends.key.admin", "DIGITS", Secret::Admin),
            ("a", "\u{feff}rs2p-token-DIGITS read-only", Secret::Token),
            ("http.token", "c2VjcmV0IHNlY3JldCBzZWNyZXQ= read-only\n", Secret::Token),
            ("a", "rs2p-store file\0\0", Secret::Store),
            ("a", chain, Secret::Pem),
            ("a", "-----BEGIN PGP PRIVATE KEY BLOCK-----\n", Secret::Pem),
            ("a", "Bag Attributes\n-----BEGIN PRIVATE KEY-----\n", Secret::Pem),
            ("a.json", r#"{"key": "-----BEGIN PRIVATE KEY-----\nDIGITS\n"}"#, Secret::Pem),
            ("a.yaml", "key: |\n  -----BEGIN RSA PRIVATE KEY-----\n  DIGITS\n", Secret::Pem),
            ("a.sha256", "DIGITS\n", Secret::Digits),
        ] {
            assert_eq!(of(name, text), Some(secret), "{name}: {text}");
        }
    }

    #[test]
    fn a_key_in_utf_16_is_recognised() {
        let text = format!("\u{feff}{}\r\nmembers sign\r\n", "1f".repeat(32));
        let bytes = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(Secret::of("a".as_ref(), &bytes), Some(Secret::NetworkKey));
    }

    #[test]
    fn certificates_and_texts_about_secrets_are_not_secrets() {
        for (name, text) in [
            ("tls.crt", "-----BEGIN CERTIFICATE-----\nAA\n"),
            ("README", "A token looks like\nrs2p-token-1f..\n-----BEGIN PRIVATE KEY-----\n"),
            ("slides.key", "PK\x03\x04"),
            ("grammar.token", "A token is one word of the input.\n"),
            ("empty.key", ""),
        ] {
            assert_eq!(of(name, text), None, "{name}");
        }
    }
}
