//! Askers that leave delay no other, and handlers keep their order.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rs2p_mesh::cause::DeliverError;
use rs2p_mesh::{MeshSocket, Received, sim};
use tokio::time::sleep;

use super::{SECOND, eventually, mesh, start};

fn is_ping(message: &Received) -> bool {
    message.packets()[0].as_str() == Some("ping")
}

async fn ping(node: &MeshSocket, times: usize) {
    node.send_many((0..times).map(|number| ["ping".into(), number.into()])).await.unwrap();
}

/// The time until three nodes have answered a ping, after other nodes have sent theirs and left.
fn delay_after(askers: usize, pings: usize) -> Duration {
    sim::run(1, async |sim| {
        let nodes = mesh::<4>(&sim).await;
        for node in &nodes[1..] {
            node.on_message(is_ping, async |node, message| {
                // The asker has left by the time of the first reply.
                if message.packets()[1] == 0.into() {
                    sleep(SECOND / 20).await;
                }
                _ = node.reply(&message, ["pong".into()]).await;
            })
            .unwrap();
        }
        let mut guests = Vec::new();
        for number in 0..askers {
            guests.push(start(&sim, &format!("guest{number}")).await);
        }
        for guest in guests {
            ping(&guest, pings).await;
            guest.close().await.unwrap();
        }
        sleep(SECOND).await;
        let began = sim.elapsed();
        ping(&nodes[0], 1).await;
        for _ in 0..3 {
            while !eventually(nodes[0].recv()).await.is_ok_and(|it| !is_ping(&it)) {}
        }
        sim.elapsed() - began
    })
}

#[test]
fn any_number_of_departed_askers_costs_at_most_four_seconds() {
    for (askers, pings, limit) in [(1, 20, 2), (12, 3, 4), (1, 1_500, 2)] {
        let delay = delay_after(askers, pings);
        assert!(delay < limit * SECOND, "{askers} askers, {pings} pings: {delay:?}");
    }
}

#[test]
fn calls_never_overlap_and_a_reply_ends_early_only_for_other_senders() {
    sim::run(1, async |sim| {
        let [server, first, second] = mesh(&sim).await;
        let log = Arc::new(Mutex::new(Vec::new()));
        let shared = log.clone();
        server
            .on_message_cloned(is_ping, async move |node, message| {
                shared.lock().unwrap().push("start");
                sleep(SECOND).await;
                let result = match node.reply(&message, "pong").await {
                    Ok(_) => "sent",
                    Err(error) => match error.downcast_ref() {
                        Some(DeliverError::StillSearching { .. }) => "searching",
                        Some(DeliverError::NotFound { .. }) => "not found",
                        _ => panic!("{error}"),
                    },
                };
                shared.lock().unwrap().push(result);
            })
            .unwrap();
        ping(&first, 2).await;
        first.close().await.unwrap();
        sleep(13 * SECOND).await;
        ping(&second, 1).await;
        sleep(3 * SECOND).await;
        assert_eq!(
            *log.lock().unwrap(),
            ["start", "not found", "start", "searching", "start", "sent"]
        );

        let builder = MeshSocket::builder().id(first.id()).listen(None).seeds(["h0:4444"]);
        let returned = sim.host("h1").run(builder.start()).await.unwrap();
        while is_ping(&eventually(returned.recv()).await.unwrap()) {}
    });
}

#[test]
fn messages_for_an_unreachable_node_leave_a_place_for_another() {
    sim::run(1, async |sim| {
        let [node, _peer] = mesh(&sim).await;
        let send = |word| {
            let (node, to) = (node.clone(), rs2p_mesh::NodeId::from_words([word; 6]));
            tokio::spawn(async move { node.send_to(to, []).await.unwrap_err().to_string() })
        };
        let mut many = Vec::from_iter((0..1_024).map(|_| send(1)));
        sleep(SECOND).await;
        assert!(send(2).await.unwrap().starts_with("could not reach"));
        assert!(many.pop().unwrap().await.unwrap().starts_with("1024 messages wait"));
        assert!(many.pop().unwrap().await.unwrap().starts_with("could not reach"));
    });
}

#[test]
fn a_handler_that_takes_everything_leaves_topics_and_requests_alone() {
    sim::run(1, async |sim| {
        let [one, two] = mesh(&sim).await;
        one.on_message(|_| true, async |_, _| {}).unwrap();
        one.service("echo").serve(async |_, number: u8| number).unwrap();
        let mut values = one.topic::<u8>("a").subscribe().unwrap();
        two.topic("a").publish(&1).await.unwrap();
        assert_eq!(eventually(values.recv()).await, Ok((two.id(), 1)));
        assert_eq!(two.service::<u8, u8>("echo").ask(one.id(), &2).await.unwrap(), 2);
    });
}
