//! Single commands for the HTTP interface, whose clients have no session.

use std::path::PathBuf;

use super::client::answer;
use super::host::Host;
use super::layer::{Ahead, Call, CommandError};
use super::output::{Output, row};
use super::progress::Progress;

/// What a client needs to reach a node over HTTP.
#[derive(Clone, Debug)]
pub(crate) struct HttpAccess {
    pub(crate) url: String,
    pub(crate) token_file: PathBuf,
}

impl Host {
    /// Runs a command as the control socket does, and waits until it is complete.
    pub(crate) async fn run(&self, name: &str, words: &[String]) -> Result<Output, CommandError> {
        let progress = &Progress::unreported();
        let spec = self.layer.commands().into_iter().find(|spec| spec.name == name);
        if let Some(spec) = spec.filter(|spec| spec.takes(words.len())) {
            let call = Call { name: spec.name, words, progress, is_cut_off: self.is_cut_off() };
            if let Some(Ahead { output, wait }) = self.execute_ahead(call).await.transpose()? {
                return wait.await.map(|()| output);
            }
        }
        answer(self, name, words, progress).await
    }

    /// Adds the HTTP interface to `ready` or `status`, if the node has one.
    pub(super) fn with_http(&self, output: Output) -> Output {
        let Some(HttpAccess { url, token_file }) = &self.http else { return output };
        let output = output.field("http", &**url);
        let text = format!("{url}, with the token in {}", token_file.display());
        output.field("http_token_file", token_file.to_string_lossy()).line(row("http", text))
    }
}
