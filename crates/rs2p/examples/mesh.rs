//! Three nodes in a row: a broadcast reaches the far end, and the reply finds its way back.
//!
//! `cargo run --example mesh` runs them all in one process.
//! `cargo run --example mesh -- serve` starts a node that replies to each `ping`.
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::error::Error;

use rs2p_mesh::{MeshEvent, MeshSocket};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    if std::env::args().nth(1).as_deref() == Some("serve") {
        let node = MeshSocket::builder().start().await?;
        let address = node.address().ok_or("the node does not listen")?;
        println!("type `send ping` in:  rs2p mesh --connect {address}");
        return serve(&node).await;
    }
    ask().await
}

/// Broadcasts a question, and receives the reply.
async fn ask() -> Result<(), Box<dyn Error>> {
    // Nodes connect to nodes of the same subnet. By default, each listens on a free local port.
    let ada = MeshSocket::builder().subnet("example").start().await?;
    let bob = MeshSocket::builder().subnet("example").start().await?;
    let eve = MeshSocket::builder().subnet("example").start().await?;

    // Ada and Eve connect to Bob only.
    ada.connect(bob.address().ok_or("bob does not listen")?).await?;
    eve.connect(bob.address().ok_or("bob does not listen")?).await?;

    // Every node of the network receives a broadcast.
    ada.send(["what is the answer?".into()]).await?;
    let question = eve.recv().await?;
    println!("eve receives {}", question.packets()[0]);

    // Only the sender receives a reply. Eve connects to it if necessary.
    eve.reply(&question, [42.into()]).await?;
    let answer = ada.recv().await?;
    println!("ada receives {}", answer.packets()[0]);
    assert_eq!(answer.packets()[0].as_u64(), Some(42));
    Ok(())
}

/// Replies to each `ping`, and prints the peers that connect and disconnect.
async fn serve(node: &MeshSocket) -> Result<(), Box<dyn Error>> {
    node.on_message(
        |message| message.packets().first().and_then(|packet| packet.as_str()) == Some("ping"),
        async |node, message| {
            if let Err(error) = node.reply(&message, ["pong".into()]).await {
                println!("no reply: {error}");
            }
        },
    )?;
    let mut events = node.events()?;
    loop {
        match events.recv().await? {
            MeshEvent::Connected(peer) => println!("{} connected", peer.id),
            MeshEvent::Disconnected { peer, reason } => println!("{peer} disconnected: {reason}"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::time::timeout;

    #[tokio::test]
    async fn the_question_and_its_reply_arrive() {
        timeout(Duration::from_secs(30), ask()).await.unwrap().unwrap();
    }

    #[tokio::test]
    async fn the_handler_replies_to_a_ping() {
        let server = MeshSocket::builder().start().await.unwrap();
        let client = MeshSocket::builder().start().await.unwrap();
        let serving = {
            let server = server.clone();
            tokio::spawn(async move { serve(&server).await.map_err(|error| error.to_string()) })
        };
        client.connect(server.address().unwrap()).await.unwrap();
        // Until the handler is registered, the ping is an ordinary message.
        let answer = timeout(Duration::from_secs(30), async {
            loop {
                client.send(["ping".into()]).await.unwrap();
                if let Ok(answer) = timeout(Duration::from_millis(200), client.recv()).await {
                    return answer.unwrap();
                }
            }
        });
        assert_eq!(answer.await.unwrap().packets()[0].as_str(), Some("pong"));
        server.close().await.unwrap();
        assert!(serving.await.unwrap().is_err());
    }
}
