//! Tests of transfers over slow, distant and lossy links, in virtual time.

use std::net::Ipv4Addr;

use proptest::prelude::*;
use rs2p_base::RequestId;

use super::*;
use crate::transfer::downloads::{Downloads, Purpose};

/// One direction of a path.
#[derive(Clone, Copy)]
struct Link {
    /// How long a datagram is under way.
    delay: u64,
    /// Bytes that leave in a millisecond.
    rate: u64,
    /// Bytes that may wait to leave; what comes then is lost.
    queue: u64,
    /// Of a thousand datagrams, how many are lost.
    loss: u64,
}

/// 30 Mbit/s.
const HOME: Link = Link { delay: 5, rate: 3_750, queue: 250_000, loss: 0 };

struct Direction {
    link: Link,
    /// When the last byte has left, in microseconds.
    busy: u64,
    in_flight: VecDeque<(u64, Bytes)>,
    dropped: usize,
}

impl Direction {
    const fn new(link: Link) -> Self {
        Self { link, busy: 0, in_flight: VecDeque::new(), dropped: 0 }
    }

    fn send(&mut self, now: u64, random: &mut u64, datagram: Bytes) {
        let Link { delay, rate, queue, loss } = self.link;
        *random =
            random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let waits = self.busy.saturating_sub(now * 1_000) * rate / 1_000;
        if (*random >> 33) % 1_000 < loss || waits > queue {
            self.dropped += 1;
            return;
        }
        self.busy = self.busy.max(now * 1_000) + datagram.len() as u64 * 1_000 / rate;
        self.in_flight.push_back((self.busy.div_ceil(1_000) + delay, datagram));
    }

    fn arrived(&mut self, now: u64) -> Option<Bytes> {
        let (at, _) = self.in_flight.front()?;
        (*at <= now).then(|| self.in_flight.pop_front()).flatten().map(|(_, datagram)| datagram)
    }
}

/// Sends values of these lengths over a path, all requested at once. Returns how many milliseconds it
/// took and how many datagrams were dropped; nothing if it did not end.
fn transfer(sizes: &[usize], link: Link) -> Option<(u64, usize)> {
    let (sender, receiver) =
        [1, 2].map(|port| SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port)).into();
    let (mut streams, mut downloads) = (Streams::default(), Downloads::new([64, 8]));
    let (mut there, mut back) = (Direction::new(link), Direction::new(link));
    let values: Vec<Bytes> =
        sizes.iter().map(|size| (0..*size).map(|at| (at % 251) as u8).collect()).collect();
    let start = 1_000_000;
    let at = Time::from_millis;
    for (number, value) in values.iter().enumerate() {
        let transfer = Key::new([number as u8; 20]);
        let name = (transfer.to_base64(), sender);
        let (waits, purpose) = (
            [Duration::from_secs(10); 2],
            Purpose::Get(RequestId(number as u64), ValueId::of(b"")),
        );
        downloads.expect(at(start), name, purpose, waits, None);
        streams.send(at(start), (receiver, transfer), Content::Bytes(value.clone()), None);
    }
    let (mut random, mut whole) = (7, 0);
    for now in start..start + 600_000 {
        while let Some(datagram) = there.arrived(now) {
            let Some(Frame::Piece(piece)) = Frame::read(&datagram) else { panic!("no piece") };
            downloads.on_piece(at(now), sender, &piece);
        }
        while let Some(datagram) = back.arrived(now) {
            match Frame::read(&datagram) {
                Some(Frame::Ack(ack)) => streams.on_ack(at(now), receiver, &ack),
                Some(Frame::End { transfer, is_accepted }) => {
                    streams.on_end(at(now), receiver, transfer, is_accepted);
                }
                other => panic!("{other:?}"),
            }
        }
        downloads.handle_timeout(at(now));
        streams.handle_timeout(at(now), Duration::from_secs(10));
        while let Some(ended) = downloads.poll_ended() {
            let Purpose::Get(RequestId(number), _) = ended.purpose else { panic!("no request") };
            assert!(ended.data == values[number as usize], "value {number}");
            downloads.close(&ended, true);
            whole += 1;
        }
        while let Some((_, datagram)) = downloads.poll_datagram() {
            back.send(now, &mut random, datagram);
        }
        while let Some((_, datagram)) = streams.poll_datagram() {
            there.send(now, &mut random, datagram);
        }
        if whole == values.len() && streams.len() == 0 {
            return Some((now - start, there.dropped));
        }
    }
    None
}

/// Values of this many bytes together, each as long as the part of a file.
fn parts(bytes: usize) -> Vec<usize> {
    vec![262_144; bytes / 262_144]
}

#[test]
fn a_slow_link_is_filled_and_its_queue_kept_short() {
    let (took, dropped) = transfer(&parts(10 << 20), HOME).unwrap();
    assert!(took < 3_200, "{took} ms, where 2,796 are the least");
    assert_eq!(dropped, 0);
}

#[test]
fn a_link_that_loses_two_in_a_hundred_is_filled_all_the_same() {
    let (took, _) = transfer(&parts(10 << 20), Link { loss: 20, ..HOME }).unwrap();
    assert!(took < 3_500, "{took} ms, where 2,853 are the least");
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn a_long_way_takes_a_few_round_trips_more() {
    let far = Link { delay: 50, rate: 100_000, queue: 1 << 20, loss: 0 };
    let (took, _) = transfer(&parts(8 << 20), far).unwrap();
    assert!(took < 2_500, "{took} ms");
    let (took, _) = transfer(&parts(8 << 20), Link { loss: 20, ..far }).unwrap();
    assert!(took < 3_000, "{took} ms with losses");
}

#[test]
fn a_short_queue_does_not_slow_down_a_link() {
    let (took, dropped) = transfer(&parts(10 << 20), Link { queue: 30_000, ..HOME }).unwrap();
    assert!(took < 3_500, "{took} ms");
    assert!(dropped < 1_500, "{dropped} of 8,738 dropped");
}

#[test]
fn a_very_slow_link_is_not_flooded() {
    let (took, dropped) = transfer(&[262_144], Link { rate: 30, queue: 64_000, ..HOME }).unwrap();
    assert!(took < 11_000, "{took} ms, where 8,960 are the least");
    assert!(dropped < 20, "{dropped} dropped");
}

#[test]
fn the_last_piece_arrives_where_a_third_is_lost() {
    let sizes = [32_401, 6_001, 9_601, 42_001, 16_801, 0, 0, 0, 21_601];
    assert!(transfer(&sizes, Link { loss: 338, delay: 67, ..HOME }).is_some());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]
    #[test]
    fn all_arrives_however_much_is_lost(
        sizes in prop::collection::vec(0usize..60_000, 1..12),
        loss in 0u64..400,
        delay in 0u64..80,
    ) {
        let link = Link { loss, delay, ..HOME };
        prop_assert!(transfer(&sizes, link).is_some());
    }
}
