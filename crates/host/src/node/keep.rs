//! Keys that end with their holder. A key belongs to its holder while it has the holder's value, so
//! any node can take over its renewal.

use rs2p_control::command::Write;
use rs2p_control::error::{Error, ErrorKind};
use rs2p_control::key;
use rs2p_control::names::KEEP;
use rs2p_control::output::Answer;
use rs2p_control::tables::holding::{Expects, Keep};

use super::host::Host;
use crate::node::render::on;

impl Host {
    /// Gives the key one time to live.
    pub(crate) async fn keep(&self, Keep { key, value, ttl, expects }: Keep) -> Answer {
        let node = self.dictionary()?;
        if value.is_nil() {
            return Err(Error::usage("null deletes a key: keep another value"));
        }
        self.require_network()?;
        // The holder may come from another node.
        if node.expire(&key, Some(value.clone()), node.keeping(ttl)).await? {
            return Ok(on(KEEP, &key));
        }
        let options = Write { force: false, ..node.keeping(ttl) };
        let conflict =
            |what| Error::new(ErrorKind::Conflict, format!("{} was {what}", key::to_word(&key)));
        match expects {
            Expects::Anything => {
                let written = node.write(on(KEEP, &key), &key, Some(value), options).await?;
                written.finish().await?;
            }
            Expects::OwnOrNothing => {
                if !node.resume(&key, value, options).await? {
                    return Err(conflict("replaced"));
                }
            }
            Expects::Own => return Err(conflict("replaced or deleted")),
        }
        Ok(on(KEEP, &key))
    }
}
