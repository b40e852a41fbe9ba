//! Machines that are tampered with.

use std::time::Duration;

use rs2p_base::{Input, LinkId, Output, Time};
use rs2p_simnet::{Fate, Sim, Tamper, Tampered};

use crate::engine::toy::{Seen, Toy, frame};
use crate::engine::{A, B, MILLI, SECOND, even};

/// Does the same to each message, or closes its ears.
enum Meddler {
    Deaf,
    Drops,
    Delays(Duration),
    Hushes,
    Replaces,
}

impl Tamper<Toy> for Meddler {
    fn input(&mut self, _: &mut Toy, _: Time, input: Input) -> Option<Input> {
        let is_message = matches!(input, Input::Message { .. });
        (!is_message || !matches!(self, Self::Deaf)).then_some(input)
    }

    fn output(&mut self, _: &Toy, _: Time, output: Output<Seen>) -> Fate<Toy> {
        let Output::Send { link, .. } = &output else { return Fate::Pass(output) };
        match self {
            Self::Deaf => Fate::Pass(output),
            Self::Drops => Fate::Drop,
            Self::Delays(wait) => Fate::Later(output, *wait),
            Self::Hushes => Fate::Instead(Output::Event(Seen::Woken)),
            Self::Replaces => {
                let (link, frame) = (*link, frame(0, 0));
                Fate::Instead(Output::Send { link, frame, gather: true })
            }
        }
    }
}

/// Two nodes and a link, of which the one that dialled is about to be tampered with.
fn pair() -> (Sim<Tampered<Toy>>, LinkId, LinkId) {
    let mut sim = Sim::new(1, even());
    for _ in 0..2 {
        sim.add(|init| Tampered::new(Toy::new(init.address, init.seed), None));
    }
    let to = B.address();
    sim.call(A, |toy, now| toy.machine_mut(now).dial(to)).unwrap();
    sim.run_for(SECOND);
    let ends = (sim.links_of(A)[0], sim.links_of(B)[0]);
    (sim, ends.0, ends.1)
}

fn meddle(sim: &mut Sim<Tampered<Toy>>, meddler: Meddler) {
    sim.call(A, |toy, _| toy.tamper_with(1, Box::new(meddler))).unwrap();
}

fn say(sim: &mut Sim<Tampered<Toy>>, link: LinkId) {
    sim.call(A, |toy, now| toy.machine_mut(now).say(link, 0)).unwrap();
}

fn toy(sim: &Sim<Tampered<Toy>>, node: rs2p_simnet::NodeIndex) -> &Toy {
    sim.machine(node).unwrap().machine()
}

fn hits(sim: &Sim<Tampered<Toy>>) -> u64 {
    sim.machine(A).unwrap().hits().map(|(_, hits)| hits).sum()
}

#[test]
fn a_machine_that_is_let_be_is_itself() {
    let (mut sim, near, _) = pair();
    say(&mut sim, near);
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, B).numbers(), hits(&sim)), (vec![0], 0));
}

#[test]
fn what_is_dropped_counts_as_gone_for_the_machine_and_reaches_nobody() {
    let (mut sim, near, _) = pair();
    meddle(&mut sim, Meddler::Drops);
    (0..3).for_each(|_| say(&mut sim, near));
    assert_eq!(toy(&sim, A).waits(near), 0);
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, B).numbers(), hits(&sim)), (vec![], 3));
}

#[test]
fn what_is_put_in_its_place_goes_out_and_counts_once() {
    let (mut sim, near, _) = pair();
    meddle(&mut sim, Meddler::Hushes);
    say(&mut sim, near);
    let mut told = 0;
    let until = sim.elapsed() + SECOND;
    sim.run_until(until, |_, node, event| told += u32::from((node, event) == (A, Seen::Woken)));
    assert_eq!((told, toy(&sim, A).waits(near), hits(&sim)), (1, 0, 1));
    // The machine is told that as much has left as it has said itself.
    let (mut sim, near, _) = pair();
    meddle(&mut sim, Meddler::Replaces);
    sim.call(A, |toy, now| toy.machine_mut(now).say(near, 500)).unwrap();
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, B).numbers(), toy(&sim, A).waits(near), hits(&sim)), (vec![0], 0, 1));
}

#[test]
fn what_is_held_back_for_a_link_that_closes_does_not_go_out() {
    let (mut sim, near, far) = pair();
    meddle(&mut sim, Meddler::Delays(5 * SECOND));
    say(&mut sim, near);
    sim.call(B, |toy, now| toy.machine_mut(now).close(far)).unwrap();
    sim.run_for(10 * SECOND);
    assert_eq!((toy(&sim, A).ends().len(), sim.pending()), (1, 0));
}

#[test]
fn what_is_held_back_goes_out_at_its_time_in_order() {
    let (mut sim, near, _) = pair();
    meddle(&mut sim, Meddler::Delays(Duration::from_secs(5)));
    for _ in 0..3 {
        say(&mut sim, near);
        sim.run_for(SECOND);
    }
    assert!(toy(&sim, B).numbers().is_empty());
    sim.run_for(2 * SECOND + 9 * MILLI);
    assert!(toy(&sim, B).numbers().is_empty());
    sim.run_for(MILLI);
    assert_eq!(toy(&sim, B).numbers(), [0]);
    sim.run_for(SECOND);
    assert_eq!(toy(&sim, B).numbers(), [0, 1]);
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, B).numbers(), hits(&sim)), (vec![0, 1, 2], 3));
    assert_eq!(toy(&sim, A).waits(near), 0);
}

#[test]
fn what_is_held_back_when_it_behaves_again_is_lost_and_counts_as_gone() {
    let (mut sim, near, _) = pair();
    meddle(&mut sim, Meddler::Delays(Duration::from_secs(5)));
    say(&mut sim, near);
    assert!(toy(&sim, A).waits(near) > 0);
    sim.call(A, |toy, _| toy.behave(1));
    sim.run_for(10 * SECOND);
    assert_eq!((toy(&sim, B).numbers(), toy(&sim, A).waits(near)), (vec![], 0));
}

#[test]
fn what_a_machine_is_not_to_hear_it_does_not_hear() {
    let (mut sim, near, far) = pair();
    meddle(&mut sim, Meddler::Deaf);
    sim.call(B, |toy, now| toy.machine_mut(now).say(far, 0));
    sim.run_for(SECOND);
    assert_eq!((toy(&sim, A).numbers(), hits(&sim)), (vec![], 1));
    // Whoever goes on with it is told what went before, and what comes is counted on top.
    meddle(&mut sim, Meddler::Drops);
    say(&mut sim, near);
    assert_eq!(hits(&sim), 2);
}

/// Says something of its own each second, and keeps quiet in between.
struct Chatterer {
    link: LinkId,
    next: Time,
    count: u64,
}

impl Tamper<Toy> for Chatterer {
    fn poll_send(&mut self, _: &Toy, now: Time) -> Option<Output<Seen>> {
        if now < self.next {
            return None;
        }
        self.next = now + Duration::from_secs(1);
        self.count += 1;
        Some(Output::Send { link: self.link, frame: frame(self.count - 1, 500), gather: true })
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.next)
    }
}

#[test]
fn a_wrapper_sends_messages_of_its_own_of_which_the_machine_is_told_nothing() {
    let (mut sim, near, _) = pair();
    let next = sim.now() + Duration::from_secs(1);
    let chatterer = Chatterer { link: near, next, count: 0 };
    sim.call(A, |toy, _| toy.tamper_with(1, Box::new(chatterer))).unwrap();
    // What the machine itself holds back must not seem to have left with what the wrapper sends.
    sim.call(A, |toy, _| {
        toy.tamper_with(2, Box::new(Meddler::Delays(Duration::from_secs(60))));
    });
    say(&mut sim, near);
    let waits = toy(&sim, A).waits(near);
    sim.run_for(3 * SECOND + SECOND / 2);
    assert_eq!(toy(&sim, B).numbers(), [0, 1, 2]);
    assert_eq!((toy(&sim, A).waits(near), waits > 0), (waits, true));
    let hits: Vec<(u64, u64)> = sim.machine(A).unwrap().hits().collect();
    assert_eq!(hits, [(1, 3), (2, 1)]);
}

#[test]
fn an_output_passes_through_all_wrappers_and_each_can_be_removed() {
    let (mut sim, near, _) = pair();
    sim.call(A, |toy, _| {
        toy.tamper_with(1, Box::new(Meddler::Replaces));
        toy.tamper_with(2, Box::new(Meddler::Delays(Duration::from_secs(5))));
    });
    sim.call(A, |toy, now| toy.machine_mut(now).say(near, 500)).unwrap();
    sim.run_for(4 * SECOND);
    assert!(toy(&sim, B).numbers().is_empty());
    sim.run_for(2 * SECOND);
    assert_eq!((toy(&sim, B).numbers(), toy(&sim, A).waits(near)), (vec![0], 0));
    sim.call(A, |toy, _| toy.behave(2));
    assert!(sim.machine(A).unwrap().is_byzantine());
    sim.call(A, |toy, _| toy.behave(1));
    assert!(!sim.machine(A).unwrap().is_byzantine());
}
