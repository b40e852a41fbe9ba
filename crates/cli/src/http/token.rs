//! The bearer token of `/v1`: read from a file, or created by the node.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use subtle::ConstantTimeEq as _;

use crate::config::home::Home;
use crate::config::key_file::{Exposure, exposure};
use crate::model::error::Error;
use crate::term::text;

/// The token of a running node.
pub(super) struct Token {
    secret: String,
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
        let secret = read(&file)?;
        if let Some(Exposure { problem, remedy }) = exposure(&file) {
            tracing::warn!("{problem}: {remedy}");
        }
        Ok(Self { secret, file: std::path::absolute(&file).unwrap_or(file), is_temporary })
    }

    /// Takes the same time wherever a candidate differs.
    pub(super) fn matches(&self, candidate: &[u8]) -> bool {
        self.secret.as_bytes().ct_eq(candidate).into()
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

/// Reads the token in a file.
pub(crate) fn read(path: &Path) -> Result<String, Error> {
    let failed = |reason: String| {
        Error::usage(format!("cannot use the token file {}: {reason}", path.display()))
    };
    let text = text::read_file(path, 1 << 20).map_err(|error| failed(error.to_string()))?.text;
    let token = text.trim();
    if !(SHORTEST..=LONGEST).contains(&token.len())
        || !token.bytes().all(|it| it.is_ascii_graphic())
    {
        return Err(failed(format!(
            "a token is one line of {SHORTEST} to {LONGEST} visible ASCII characters, such as the \
             output of `openssl rand -hex 32`"
        )));
    }
    Ok(token.to_owned())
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
