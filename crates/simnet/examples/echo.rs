//! An echo protocol over byte streams, such as TCP, in the simulator.
//!
//! `cargo run -p rs2p-simnet --example echo`
#![expect(clippy::print_stdout, reason = "an example prints its results")]

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use rs2p_simnet::{DialId, Input, LinkId, Machine, Network, Output, Sim, Time};

/// Sends a greeting to a server that it dials, and returns what it receives from its clients.
#[derive(Default)]
struct Echo {
    server: Option<LinkId>,
    output: VecDeque<Output<Bytes, Bytes>>,
}

impl Machine for Echo {
    type Payload = Bytes; // links carry byte streams
    type Event = Bytes; // the server's answer

    fn handle_input(&mut self, _now: Time, input: Input<Bytes>) {
        self.output.extend(match input {
            Input::Opened { link, origin, .. } if origin.is_outgoing() => {
                self.server = Some(link);
                Some(Output::send(link, "hello"))
            }
            Input::Message { link, message } if self.server == Some(link) => {
                Some(Output::Event(message))
            }
            Input::Message { link, message } => Some(Output::send(link, message)),
            _ => None,
        });
    }

    fn handle_timeout(&mut self, _now: Time) {}

    fn poll_output(&mut self) -> Option<Output<Bytes, Bytes>> {
        self.output.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        None
    }
}

/// Runs a client and a server for a second. Returns when the client received which bytes.
fn answers(seed: u64) -> Vec<(Duration, Bytes)> {
    let mut sim = Sim::new(seed, Network::default());
    let server = sim.add(|_init| Echo::default());
    let client = sim.add(|_init| Echo::default());
    sim.call(client, |echo, _now| {
        echo.output.push_back(Output::Dial { dial: DialId(0), to: server.address() });
    });
    let mut answers = Vec::new();
    sim.run_until(Duration::from_secs(1), |sim, _node, bytes| answers.push((sim.elapsed(), bytes)));
    answers
}

fn main() {
    for (at, bytes) in answers(1) {
        println!("{at:?}: the client received {bytes:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answer_is_the_greeting_in_any_number_of_pieces() {
        for seed in 1..=100 {
            let pieces: Vec<Bytes> = answers(seed).into_iter().map(|(_, bytes)| bytes).collect();
            assert_eq!(pieces.concat(), b"hello", "seed {seed}: {pieces:?}");
        }
    }
}
