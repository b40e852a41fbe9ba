//! A transfer fills its link, and leaves the queue short.

use std::time::Duration;

use rs2p_files::Memory;
use rs2p_mesh::{MeshEvent, NodeEvent};

use crate::protocol::network::{FilesNet as _, Net, SECOND, content};

/// Returns the share of the bandwidth that a transfer uses, and the longest time that another message takes.
fn measure(bandwidth: u64, round_trip: Duration) -> (f64, Duration) {
    let mut net = Net::with(bandwidth, round_trip);
    let [holder, receiver] = net.add();
    let link = net.share(holder, &content(30 * bandwidth as usize));
    let request = net.begin(receiver, &link, &Memory::default());
    net.run(6 * SECOND);
    let done = |net: &mut Net| net.call(receiver, |files, _| files.progress(request)).unwrap().done;
    let (before, began) = (done(&mut net), net.sim.elapsed());
    let mut longest = Duration::ZERO;
    while net.sim.elapsed() < began + 20 * SECOND {
        let sent = net.sim.elapsed();
        net.sim.call(holder, |node, now| node.with_mesh(now, |it| it.whisper(now, []).unwrap()));
        loop {
            match net.sim.next_event(sent + 10 * SECOND).unwrap() {
                (_, NodeEvent::Mesh(MeshEvent::Message(_))) => break,
                (node, _) => net.run_jobs(node),
            }
        }
        longest = longest.max(net.sim.elapsed() - sent);
        net.run(SECOND / 10);
    }
    let rate = (done(&mut net) - before) as f64 / (net.sim.elapsed() - began).as_secs_f64();
    (rate / bandwidth as f64, longest)
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn other_messages_wait_briefly_while_a_transfer_fills_the_link() {
    // Bytes per second, the round trip, and the greatest added delay, in milliseconds.
    for (bandwidth, round_trip, added) in
        [(125_000, 30, 80), (2_500_000, 2, 35), (2_500_000, 100, 40)]
    {
        let round_trip = Duration::from_millis(round_trip);
        let (used, longest) = measure(bandwidth, round_trip);
        let limit = round_trip / 2 + Duration::from_millis(added);
        assert!(
            used > 0.9 && longest < limit,
            "{bandwidth} B/s, {round_trip:?}: {used}, {longest:?}"
        );
    }
}
