//! A custom protocol on `rs2p-base` alone, without a mesh: two nodes greet each other.
//!
//! `cargo run --example two_nodes`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::VecDeque;
use std::error::Error;
use std::sync::Arc;

use rs2p::base::net::{NodeBuilder, Tcp};
use rs2p::base::{
    Endpoint, Fanout, Input, LinkConfig, LinkEvent, LinkId, Links, LocalNode, Machine, NetworkId,
    NodeId, OutFrame, Output, Time,
};
use rs2p::wire::{IdEncoding, MainFlag, Message, SubFlag, Value};

/// Sends a greeting to each peer, and emits the greetings that it receives. It does no I/O itself.
struct Greeter {
    links: Links,
    output: VecDeque<Output<String>>,
}

impl Greeter {
    fn new(name: &str) -> Self {
        let protocol = NetworkId::new("greetings", "Plaintext");
        let id = NodeId::derive(name, &protocol.protocol_id(), "a random text");
        let local = LocalNode::new(id, &protocol, None, LinkConfig::default());
        Self { links: Links::new(Arc::new(local)), output: VecDeque::new() }
    }

    fn dial(&mut self, now: Time, address: Endpoint) {
        self.links.dial(address, None);
        self.take_output(now);
    }

    /// Handles the events of the links, and passes on everything else that they want done.
    fn take_output(&mut self, now: Time) {
        while let Some(output) = self.links.poll_output() {
            match output.into_event() {
                Ok(event) => self.on_event(now, event),
                Err(output) => self.output.push_back(output),
            }
        }
    }

    fn on_event(&mut self, now: Time, event: LinkEvent) {
        let local = self.links.local().clone();
        let limits = &local.config().limits;
        match event {
            // The handshake is complete: send a greeting.
            LinkEvent::Established { link } => {
                let payload = [SubFlag::Whisper.into(), Value::from("hello")];
                let (kind, time) = (MainFlag::Whisper, now.as_secs());
                let greeting =
                    Message::encode(kind, IdEncoding::Bin, local.id_text(), time, &payload, limits);
                if let Ok(greeting) = greeting {
                    self.links.send(now, link, &mut Fanout::new(greeting));
                }
            }
            LinkEvent::Message { message, .. } => {
                let payload = message.payload(limits).unwrap_or_default();
                if let Some(text) = payload.get(1).and_then(Value::as_str) {
                    self.output.push_back(Output::Event(text.to_owned()));
                }
            }
            _ => {}
        }
    }
}

impl Machine for Greeter {
    type Payload = OutFrame;
    type Event = String;

    fn handle_input(&mut self, now: Time, input: Input) {
        self.links.handle_input(now, input);
        self.take_output(now);
    }

    fn handle_timeout(&mut self, now: Time) {
        self.links.handle_timeout(now);
        self.take_output(now);
    }

    fn poll_output(&mut self) -> Option<Output<String>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.links.poll_timeout()
    }

    fn is_established(&self, link: LinkId) -> bool {
        self.links.is_established(link)
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut builder = NodeBuilder::new(Tcp);
    let address = builder.listen("127.0.0.1:0".parse()?).await?;
    let one = builder.start(Greeter::new("one"));
    let two = NodeBuilder::new(Tcp).start(Greeter::new("two"));
    let (mut events_of_one, mut events_of_two) = (one.events()?, two.events()?);

    two.call(|greeter, now| greeter.dial(now, address.into()))?;
    println!("one receives: {}", events_of_one.recv().await?);
    println!("two receives: {}", events_of_two.recv().await?);
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn both_nodes_receive_a_greeting() {
        super::main().unwrap();
    }
}
