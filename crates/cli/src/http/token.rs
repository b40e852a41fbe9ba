//! The bearer tokens of `/v1`: read from a file, or created by the node.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use subtle::ConstantTimeEq as _;
use tokio::sync::watch;

use super::guard::Access;
use crate::config::home::Home;
use crate::config::key_file::{Exposure, exposure};
use crate::model::error::Error;
use crate::term::text;

/// The tokens of a running node.
pub(super) struct Token {
    secrets: watch::Sender<Vec<(String, Access)>>,
    pub(super) file: PathBuf,
    /// Whether the file ends with the node.
    is_temporary: bool,
}

impl Token {
    /// The token in the given file, else that of the node's folder. A node without a folder gets a
    /// new one at each start.
    pub(super) fn open(given: Option<&Path>, home: &Home) -> Result<Self, Error> {
        let (file, is_temporary) = match (given, home.folder(), &home.presence) {
            (Some(file), ..) => (Some(file.to_owned()), false),
            (_, Some(folder), _) => (Some(folder.join(FILE)), false),
            (.., presence) => (presence.as_ref().and_then(|it| it.file(FILE)), true),
        };
        let file = file.ok_or_else(|| {
            let text = "this node has no directory for an HTTP token: give --http-token FILE";
            Error::usage(text)
        })?;
        if given.is_none() && (is_temporary || !file.exists()) {
            create(&file).map_err(|error| {
                let file = file.display();
                Error::failed(format!("cannot create {file}: {error}. Give --http-token FILE"))
            })?;
        }
        let secrets = watch::Sender::new(read(&file)?);
        if let Some(Exposure { problem, remedy }) = exposure(&file) {
            tracing::warn!("{problem}: {remedy}");
        }
        Ok(Self { secrets, file: std::path::absolute(&file).unwrap_or(file), is_temporary })
    }

    /// Takes the same time wherever a candidate differs. A token that is listed twice has the lesser rights.
    pub(super) fn access(&self, candidate: &[u8]) -> Option<Access> {
        let secrets = self.secrets.borrow();
        let listed = secrets.iter().filter(|it| it.0.as_bytes().ct_eq(candidate).into());
        listed.map(|it| it.1).min()
    }

    pub(super) async fn revoked(self: Arc<Self>, token: Vec<u8>) {
        let mut secrets = self.secrets.subscribe();
        while self.access(&token).is_some() && secrets.changed().await.is_ok() {}
    }

    pub(super) fn reload(&self) -> Result<(), Error> {
        // The system may clean up the directory of a temporary file.
        if !self.is_temporary {
            let new = read(&self.file)?;
            self.secrets.send_if_modified(|old| std::mem::replace(old, new) != *old);
        }
        Ok(())
    }
}

impl Drop for Token {
    fn drop(&mut self) {
        if self.is_temporary {
            // The next node of this name replaces a file that remains.
            let _ = std::fs::remove_file(&self.file);
        }
    }
}

/// Reads the tokens in a file, of which there is at least one.
pub(super) fn read(path: &Path) -> Result<Vec<(String, Access)>, Error> {
    let failed = |reason: String| {
        Error::usage(format!("cannot use the token file {}: {reason}", path.display()))
    };
    let text = text::read_file(path, 1 << 20).map_err(|error| failed(error.to_string()))?.text;
    let token = |line: &str| {
        let (token, access) = match line.rsplit_once(' ') {
            Some((token, "read-only")) => (token.trim_end(), Access::Read),
            Some((token, "no-backup")) => (token.trim_end(), Access::Write),
            _ => (line, Access::Backup),
        };
        let is_valid = (SHORTEST..=LONGEST).contains(&token.len())
            && token.bytes().all(|it| it.is_ascii_graphic());
        is_valid.then(|| (token.to_owned(), access))
    };
    let lines: Vec<_> = text.lines().map(str::trim).filter(|it| !it.is_empty()).collect();
    // A file of one line has no comments, so that any token works.
    let tokens: Option<Vec<_>> = lines
        .iter()
        .copied()
        .filter(|it| lines.len() == 1 || !it.starts_with('#'))
        .map(token)
        .collect();
    tokens.filter(|all| !all.is_empty()).ok_or_else(|| {
        failed(format!(
            "a token is one line of {SHORTEST} to {LONGEST} visible ASCII characters, such as the \
             output of `openssl rand -hex 32`, which ` read-only` or ` no-backup` may follow"
        ))
    })
}

/// A new random token.
pub(crate) fn generate() -> io::Result<String> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret)?;
    Ok(hex::encode(secret))
}

/// Writes a new token in one step. Only its user can read a temporary file.
fn create(path: &Path) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    writeln!(file, "{}", generate()?)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

const FILE: &str = "http-token";
const SHORTEST: usize = 16;
const LONGEST: usize = 4_096;
