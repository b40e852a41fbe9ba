//! The connection of a client to a running node.

use std::io;

use interprocess::local_socket::tokio::Stream;
use interprocess::local_socket::traits::tokio::Stream as _;
use interprocess::local_socket::{GenericFilePath, ToFsName as _};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines, ReadHalf, WriteHalf};

use crate::failure::Failure;
use crate::home::Places;
use crate::session::{MAX_LINE, Output, RECORDS};

/// Commands go out, output comes in.
pub(crate) struct Connection {
    reader: Lines<BufReader<ReadHalf<Stream>>>,
    writer: WriteHalf<Stream>,
    /// The layer of the node.
    pub(crate) layer: String,
    /// The node's name.
    pub(crate) node: String,
}

impl Connection {
    /// Connects to the node of this name, or to the only one that runs.
    pub(crate) async fn open(name: Option<&str>) -> Result<Self, Failure> {
        let places = Places::of_this_machine();
        if let Some(name) = name {
            let stream = connect(&places, name).await.map_err(|error| {
                let running = running_nodes(&places.known());
                Failure::Unreachable(match error.kind() {
                    io::ErrorKind::PermissionDenied => {
                        format!("the node `{name}` belongs to another user")
                    }
                    _ => format!(
                        "no node named `{name}` is running here{running}. Start it with, for example: \
                         rs2p sync --name {name}"
                    ),
                })
            })?;
            return Self::begin(stream, name.to_owned()).await;
        }
        let mut found = Vec::new();
        for name in places.known() {
            if let Ok(stream) = connect(&places, &name).await {
                found.push((name, stream));
            }
        }
        if found.len() > 1 {
            let names: Vec<_> = found.iter().map(|(name, _)| &**name).collect();
            return Err(Failure::Usage(format!(
                "{} nodes are running here: choose one of {} with -n NAME, or with RS2P_NODE",
                names.len(),
                names.join(", ")
            )));
        }
        let Some((name, stream)) = found.pop() else {
            let text = "no node is running here. Start one in another terminal, for example a shared \
                        dictionary: rs2p sync";
            return Err(Failure::Unreachable(text.to_owned()));
        };
        Self::begin(stream, name).await
    }

    async fn begin(stream: Stream, node: String) -> Result<Self, Failure> {
        let (reader, writer) = tokio::io::split(stream);
        let mut new =
            Self { reader: BufReader::new(reader).lines(), writer, layer: String::new(), node };
        new.send(&[RECORDS]).await?;
        // Without the text for people, which it has not been asked for before.
        if let Some(reply) = new.next().await? {
            let layer = reply.get("layer").and_then(|layer| layer.as_str());
            new.layer = layer.unwrap_or_default().to_owned();
        }
        Ok(new)
    }

    /// Sends a command, word by word.
    pub(crate) async fn send(&mut self, words: &[impl AsRef<str>]) -> Result<(), Failure> {
        let words: Vec<_> = words.iter().map(AsRef::as_ref).collect();
        let line = serde_json::json!(words).to_string() + "\n";
        if line.len() > MAX_LINE {
            let text = format!("the command is over the limit of {MAX_LINE} bytes");
            return Err(Failure::Failed(text));
        }
        self.send_line(&line).await
    }

    /// Sends what was typed.
    pub(crate) async fn send_line(&mut self, line: &str) -> Result<(), Failure> {
        self.writer.write_all(line.as_bytes()).await.map_err(|error| self.lost(&error))
    }

    /// The next output; nothing once the node has ended. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Output>, Failure> {
        match self.reader.next_line().await {
            Ok(None) => Ok(None),
            Ok(Some(line)) => Output::from_record(&line).map(Some).map_err(|error| {
                let text =
                    format!("the node `{}` answers with what is no JSON: {error}", self.node);
                Failure::Failed(text)
            }),
            Err(error) => Err(self.lost(&error)),
        }
    }

    /// Runs a command, and passes on what comes before its answer.
    pub(crate) async fn ask(
        &mut self,
        words: &[impl AsRef<str>],
        mut event: impl FnMut(&Output),
    ) -> Result<Output, Failure> {
        self.send(words).await?;
        while let Some(output) = self.next().await? {
            if !output.is_event() {
                return Ok(output);
            }
            event(&output);
        }
        Err(self.ended())
    }

    /// Fails unless the node has a command that only dictionaries of this version have.
    pub(crate) async fn require(&mut self, command: &str) -> Result<(), Failure> {
        if self.ask(&["help", command], |_| {}).await?.kind().is_none() {
            return Ok(());
        }
        let Self { node, layer, .. } = self;
        Err(Failure::Usage(match layer.as_str() {
            "sync" | "chord" => {
                format!("the node `{node}` runs an older rs2p: restart it with this one")
            }
            _ => format!("`{node}` is a {layer} node: this command needs a sync or chord node"),
        }))
    }

    pub(crate) fn ended(&self) -> Failure {
        Failure::Unreachable(format!("the node `{}` has ended", self.node))
    }

    fn lost(&self, error: &io::Error) -> Failure {
        Failure::Unreachable(format!("the connection to the node `{}` is lost: {error}", self.node))
    }
}

async fn connect(places: &Places, name: &str) -> io::Result<Stream> {
    Stream::connect(places.socket(name).to_fs_name::<GenericFilePath>()?).await
}

/// Names that may be worth a try.
fn running_nodes(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!(" (known names: {})", names.join(", ")) }
}
