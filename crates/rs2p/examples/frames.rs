//! One program sends a message to another, with `rs2p-wire` and a TCP stream.
//!
//!     cargo run --example frames -- listen 127.0.0.1:4444        # in one terminal
//!     cargo run --example frames -- send 127.0.0.1:4444 hello    # in another
//!
//! Without arguments, both run in one process.

#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;
use std::time::SystemTime;

use futures_util::{SinkExt as _, StreamExt as _};
use rs2p_wire::{FrameCodec, IdEncoding, Limits, MainFlag, Message, SubFlag, Value};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::Framed;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => both().await,
        ["listen", address] => listen(TcpListener::bind(address).await?).await.map(drop),
        ["send", address, text] => send(address, text).await,
        _ => Err("usage: frames [listen HOST:PORT | send HOST:PORT TEXT]".into()),
    }
}

/// Connects, and sends a message that contains `text`.
async fn send(address: &str, text: &str) -> Result<(), Box<dyn Error>> {
    let limits = Limits::default();
    let payload = [SubFlag::Whisper.into(), Value::from(text)];
    let message =
        Message::encode(MainFlag::Whisper, IdEncoding::Bin, "2sei", now()?, &payload, &limits)?;

    let stream = TcpStream::connect(address).await?;
    let mut link = Framed::new(stream, FrameCodec::new(limits));
    link.send(&message).await?;
    println!("sent message {}", message.id());
    Ok(())
}

/// Accepts one connection, and returns the texts that it receives.
async fn listen(listener: TcpListener) -> Result<Vec<String>, Box<dyn Error>> {
    let limits = Limits::default();
    let (stream, _) = listener.accept().await?;
    let mut link = Framed::new(stream, FrameCodec::new(limits));

    let mut texts = Vec::new();
    while let Some(message) = link.next().await {
        let message = message??;
        let payload = message.payload(&limits)?;
        let text = payload.get(1).and_then(Value::as_str).unwrap_or_default(); // after the sub-flag
        println!("received message {}: {text}", message.id());
        texts.push(text.to_owned());
    }
    Ok(texts)
}

/// The time in seconds since the Unix epoch, as messages contain it.
#[expect(clippy::disallowed_methods, reason = "only protocol code must not read the clock")]
fn now() -> Result<u64, Box<dyn Error>> {
    Ok(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_secs())
}

/// Listens on a free port, and sends a message to it.
async fn both() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let (texts, ()) = tokio::try_join!(listen(listener), send(&address, "hello"))?;
    if texts == ["hello"] { Ok(()) } else { Err(format!("received {texts:?}").into()) }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn the_listener_receives_the_message() {
        super::both().await.unwrap();
    }
}
