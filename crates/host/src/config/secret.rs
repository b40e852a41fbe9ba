//! How the secrets of the program are labelled, so that none is used in the role of another.

use std::fs::{File, TryLockError};
use std::path::Path;

use rs2p_base::{Identity, NetworkKey};
use rs2p_control::text;
pub use rs2p_fs::Secret;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    NetworkKey,
    Admin,
    Token,
    Link,
    Pem,
}

impl Role {
    /// Fails if a file with this text has another role. Unlabelled digits can have any.
    pub fn check(self, path: &Path, text: &str) -> Result<(), &'static str> {
        let mut labels = text::lines(text).filter_map(Self::of_line).peekable();
        let by_name = if labels.peek().is_none() { Self::of_name(path, text) } else { None };
        labels.chain(by_name).find(|it| *it != self).map_or(Ok(()), |it| Err(it.description()))
    }

    fn of_line(line: &str) -> Option<Self> {
        const LABELS: [(&str, Role); 6] = [
            (KEY_LABEL, Role::NetworkKey),
            ("members trusted", Role::NetworkKey),
            ("members sign", Role::NetworkKey),
            (ADMIN_LABEL, Role::Admin),
            (TOKEN_LABEL, Role::Token),
            ("-----BEGIN ", Role::Pem),
        ];
        let labelled = LABELS.iter().find(|it| line.starts_with(it.0)).map(|it| it.1);
        labelled.or_else(|| line.parse::<rs2p_files::Link>().is_ok().then_some(Self::Link))
    }

    /// Releases up to 0.1.1 wrote bare digits, under these names.
    fn of_name(path: &Path, text: &str) -> Option<Self> {
        let id = parse_admin(text)?.id();
        if path.file_name()? == TOKEN_FILE {
            return Some(Self::Token);
        }
        let beside = (path.extension()? == "admin").then(|| path.with_extension(""))?;
        let key: NetworkKey = text::read_file(&beside, MAX_BYTES).ok()?.lossy().parse().ok()?;
        (key.admin() == Some(id)).then_some(Self::Admin)
    }

    fn description(self) -> &'static str {
        match self {
            Self::NetworkKey => "it contains a network key, which is for --key",
            Self::Admin => "it contains the key of an administrator, which no node needs",
            Self::Token => "it contains an HTTP token, which is for --http-token or --token-file",
            Self::Link => "it contains the link of a share, which is for `rs2p fetch`",
            Self::Pem => "it is a PEM file, which is for --http-cert, --http-key or --ca",
        }
    }
}

/// Whether a process has locked a regular file, as a node locks its store.
pub fn is_in_use(path: &Path) -> bool {
    File::open(path).is_ok_and(|it| matches!(it.try_lock(), Err(TryLockError::WouldBlock)))
}

/// The label is a comment, so that nodes of all releases read the file.
pub fn key_text(key: &NetworkKey) -> String {
    format!("{}{KEY_LABEL}, for --key.\n", key.to_text())
}

/// The label is no comment, so that libraries and earlier releases refuse the file as a key, too.
pub fn admin_text(admin: &Identity) -> String {
    format!(
        "# The administrator of an rs2p network, for `rs2p network`. No node needs this file.\n\
         {ADMIN_LABEL}{}\n",
        hex::encode(admin.to_secret())
    )
}

/// Format 1 has no label.
pub(crate) fn parse_admin(text: &str) -> Option<Identity> {
    let secret: String = text::lines(text).filter(|line| !line.starts_with('#')).collect();
    let digits = secret.strip_prefix(ADMIN_LABEL).unwrap_or(&secret).trim_start();
    Some(Identity::from_secret(hex::decode(digits).ok()?.try_into().ok()?))
}

const KEY_LABEL: &str = Secret::KEY_LABEL;
const ADMIN_LABEL: &str = Secret::ADMIN_LABEL;
pub const TOKEN_LABEL: &str = Secret::TOKEN_LABEL;
pub const TOKEN_FILE: &str = Secret::TOKEN_FILE;

/// Far more than the longest list of revocations, or all certificate authorities, take.
pub(crate) const MAX_BYTES: usize = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_formats_of_an_administrator_are_read() {
        let (admin, digits) = (Identity::from_secret([0x1f; 32]), "1f".repeat(32));
        for text in [admin_text(&admin), format!("rs2p-admin-2 {digits}\r\n"), digits] {
            assert_eq!(parse_admin(&text).unwrap().id(), admin.id());
        }
        assert!(admin_text(&admin).parse::<NetworkKey>().is_err());
    }
}
