//! The schedule of a scenario, on a testbed that only records it.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rs2p_simnet::{
    FaultOutcome, NodeIndex, Pace, PlannedFault, PlannedPhase, Scenario, Stop, Testbed, Tick,
    Trial as _, play,
};

use crate::engine::layer::Talk;

/// What was done, and when.
#[derive(Debug, Default)]
struct Recorder {
    now: Duration,
    done: Vec<(u64, String)>,
}

impl Recorder {
    fn record(&mut self, what: impl Into<String>) {
        self.done.push((self.now.as_secs(), what.into()));
    }
}

impl Testbed<Talk> for Recorder {
    type Error = Infallible;

    fn begin_phase(&mut self, phase: &PlannedPhase<Pace>, _: usize) -> Result<(), Infallible> {
        self.record(&phase.name);
        Ok(())
    }

    fn run_until(&mut self, at: Duration) -> Result<(), Stop<Infallible>> {
        assert!(at >= self.now, "time goes back from {:?} to {at:?}", self.now);
        self.now = at;
        Ok(())
    }

    fn join(&mut self) -> Result<(), Infallible> {
        self.record("join");
        Ok(())
    }

    fn act(&mut self, _: &Pace, _: &mut Xoshiro256PlusPlus) {
        self.record("act");
    }

    fn begin_fault(&mut self, fault: &PlannedFault) -> Result<Vec<Tick>, Infallible> {
        self.record(format!("begin {}", fault.number));
        Ok(vec![(self.now + Duration::from_secs(1), Some(NodeIndex(7)))])
    }

    fn tick_fault(
        &mut self,
        number: usize,
        node: Option<NodeIndex>,
    ) -> Result<Option<Tick>, Infallible> {
        self.record(format!("tick {number} {}", node.unwrap()));
        Ok(None)
    }

    fn end_fault(&mut self, number: usize) -> Result<(), Infallible> {
        self.record(format!("end {number}"));
        Ok(())
    }

    fn check(&mut self) -> Result<(), Stop<Infallible>> {
        Ok(())
    }

    fn components(&self) -> usize {
        usize::from(self.now < Duration::from_secs(10)) + 1
    }

    fn sample(&mut self, _: Duration) -> Vec<(&'static str, &'static str, f64)> {
        Vec::new()
    }

    fn measure(&mut self) -> Result<BTreeMap<&'static str, f64>, Stop<Infallible>> {
        Ok(BTreeMap::from([("components", self.components() as f64)]))
    }

    fn faults(&mut self) -> BTreeMap<usize, FaultOutcome> {
        BTreeMap::new()
    }
}

#[test]
fn joins_operations_and_faults_happen_in_order_on_any_testbed() {
    let scenario: Scenario<(), Pace> = Scenario::read(PLAN, Talk::VOCABULARY).unwrap();
    let plan = scenario.plan(1, None, Talk::VOCABULARY);
    let mut recorder = Recorder::default();
    let without = BTreeSet::from([2]);
    let Ok(played) = play(&plan, 1, &without, &mut recorder, &mut |_| ());
    let done: Vec<(u64, &str)> = recorder.done.iter().map(|(at, it)| (*at, it.as_str())).collect();
    let expected = [
        (0, "one"),
        (0, "join"),
        (0, "join"),
        (1, "join"),
        (4, "begin 1"),
        (5, "begin 0"),
        (5, "tick 1 node 7"),
        (6, "tick 0 node 7"),
        (8, "end 0"),
        (10, "join"),
        (20, "two"),
        (29, "act"),
    ];
    assert_eq!(done, expected);
    assert_eq!(played.phases[0].figures["one_again_s"], 10.0);
    assert!(played.failures.is_empty(), "{:?}", played.failures);
}

const PLAN: &str = r#"
name = "plan"
about = "Joins, operations and faults."
layer = "talk"
nodes = 2
starts_within = "2 s"
check = "5 s"

[[phase]]
name = "one"
lasts = "20 s"
joins = 2
fault = [
    { kind = "crash", at = "5 s", lasts = "3 s" },
    { kind = "pause", at = "4 s" },
    { kind = "pause", at = "6 s" },
]

[[phase]]
name = "two"
lasts = "10 s"
workload = { every = "9 s" }
"#;
