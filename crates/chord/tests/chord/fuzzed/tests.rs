//! Runs the body of the fuzz target without a fuzzer.

use std::path::Path;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng as _, SeedableRng as _};

use super::*;

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn the_seeds_break_nothing() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fuzz/seeds/chord");
    let seeds = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    assert!(seeds.map(|path| chord(&std::fs::read(path).unwrap()).served).sum::<u64>() > 0);
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn random_steps_break_nothing_and_reach_claims_transfers_and_limits() {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut runs = Vec::new();
    for length in 0..150 {
        let mut input = vec![0; 8 * length];
        rng.fill_bytes(&mut input);
        runs.push(chord(&input));
    }
    assert!(runs.iter().any(|it| it.leases > 3) && runs.iter().any(|it| it.forced > 0));
    assert!(runs.iter().any(|it| it.transferred > 0) && runs.iter().any(|it| it.moved > 0));
    assert!(runs.iter().any(|it| it.refused > 0) && runs.iter().any(|it| it.routed > 0));
}

#[test]
#[ignore = "heavy: cargo xtask ci heavy runs it"]
fn undamaged_messages_are_well_formed() {
    let mut run = Run::new(0);
    for kind in 0..MESSAGES {
        for key in 0..20 {
            let extra = 25 * (key % 11) + 2;
            let step = Step { peer: 0, kind, key, extra, epoch: extra.into(), damage: None };
            [15, 9, 6].into_iter().for_each(|action| run.step(action, &step));
            assert_eq!(run.bench.counts().malformed, 0, "kind {kind}, key {key}");
        }
    }
}
