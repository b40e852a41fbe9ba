//! `chaos`: faults of all kinds, drawn from the seed.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::options::Options;
use super::{Fault, PlannedFault, Target};
use crate::engine::streams::stream;

pub(super) const NAME: &str = "chaos";

/// What a random fault has to know about the network and the protocol.
pub(crate) struct Surroundings<'a> {
    /// What byzantine nodes can do.
    pub(crate) behaviours: &'a [&'a str],
    /// How many regions the network has.
    pub(crate) regions: usize,
    /// Whether nodes have disks.
    pub(crate) uses_disks: bool,
}

/// Many faults, drawn from the seed.
#[derive(Debug)]
pub(crate) struct Chaos {
    faults: u64,
    /// The kinds that it draws from.
    kinds: Vec<&'static str>,
    /// The byzantine behaviours that it draws from; all of the layer if it names none.
    does: Option<Vec<String>>,
}

impl Chaos {
    #[cfg(feature = "hosts")]
    pub(crate) fn new(faults: u64, kinds: Vec<&'static str>) -> Self {
        Self { faults, kinds, does: None }
    }

    pub(super) fn read(options: &mut Options<'_>) -> Result<Self, String> {
        let faults = options.required("faults")?;
        let kinds: Option<Vec<String>> = options.get("kinds")?;
        let except: Vec<String> = options.get("except")?.unwrap_or_default();
        if let Some(unknown) = kinds
            .iter()
            .flatten()
            .chain(&except)
            .find(|kind| !Fault::KINDS.contains(&kind.as_str()))
        {
            let known = Fault::KINDS.join(", ");
            return Err(format!("chaos has no {unknown:?} faults; there are: {known}"));
        }
        let contains = |list: &[String], kind: &str| list.iter().any(|listed| listed == kind);
        let is_wanted = |kind: &&&str| {
            kinds.as_ref().map_or(Fault::is_in_chaos(kind), |kinds| contains(kinds, kind))
                && !contains(&except, kind)
        };
        let kinds: Vec<_> = Fault::KINDS.iter().filter(is_wanted).copied().collect();
        if kinds.is_empty() {
            return Err("`kinds` and `except` leave no kind of fault for this chaos".into());
        }
        Ok(Self { faults, kinds, does: options.get("does")? })
    }

    /// Faults that begin and end within this time.
    pub(crate) fn plan(
        &self,
        seed: u64,
        place: &str,
        (from, to): (u64, u64),
        surroundings: &Surroundings<'_>,
    ) -> Vec<PlannedFault> {
        // The end of a fault belongs to the time, its last moment does not.
        let span = to.saturating_sub(from).saturating_sub(1);
        let is_wanted = |does: &&str| {
            self.does.as_ref().is_none_or(|wanted| wanted.iter().any(|wanted| wanted == does))
        };
        let behaviours: Vec<&str> =
            surroundings.behaviours.iter().copied().filter(is_wanted).collect();
        let surroundings = &Surroundings { behaviours: &behaviours, ..*surroundings };
        let draw = |which| {
            let mut rng = stream(seed, place, which);
            let lasts = rng.random_range(span / 20..=span / 2).max(SHORTEST).min(span);
            let at = from + rng.random_range(0..=span - lasts);
            let mut kinds = self.kinds.clone();
            kinds.retain(|kind| surroundings.uses_disks || !Fault::needs_disks(kind));
            let (kind, fault) = loop {
                let kind = *kinds.choose(&mut rng)?;
                match Fault::random(kind, &mut rng, surroundings) {
                    Some(fault) => break (kind, fault),
                    // There are no such faults here.
                    None => kinds.retain(|other| *other != kind),
                }
            };
            let target = match Fault::usual_target(kind) {
                Target::Share(_) if surroundings.regions > 1 && rng.random_ratio(1, 5) => {
                    Target::Region(rng.random_range(0..surroundings.regions as u64))
                }
                Target::Share(_) => Target::Share(rng.random_range(0.02..0.4)),
                _ => Target::Count(rng.random_range(1..4)),
            };
            let until = Some(at + lasts);
            Some(PlannedFault { number: 0, chaos: None, at, until, target, fault })
        };
        (0..self.faults).filter_map(draw).collect()
    }
}

/// A second, in microseconds: shorter faults hardly have an effect.
const SHORTEST: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::fault::FaultSpec;

    fn plan(options: &str, seed: u64, surroundings: &Surroundings<'_>) -> Vec<PlannedFault> {
        let text = format!("kind = \"chaos\"\n{options}");
        let spec: FaultSpec = toml::from_str(&text).unwrap();
        spec.plan(seed, "phase.1.fault.0", (100, 400_000_100), surroundings, &mut |_, _| {})
    }

    const ALL: Surroundings<'_> =
        Surroundings { behaviours: &["lie"], regions: 3, uses_disks: true };

    #[test]
    fn chaos_is_planned_into_its_phase_and_drawn_anew_for_each_seed() {
        let plan = |seed| plan("faults = 20", seed, &ALL);
        assert_eq!(plan(1).len(), 20);
        assert_eq!(plan(1), plan(1));
        assert_ne!(plan(1), plan(2));
        for fault in (3..30).flat_map(plan) {
            let until = fault.until.unwrap();
            assert!(100 <= fault.at && fault.at < until && until < 400_000_100, "{fault}");
        }
    }

    #[test]
    fn chaos_draws_every_kind_that_there_can_be() {
        let kinds = |options: &str, surroundings: &Surroundings<'_>| {
            let plans = (1..=20).flat_map(|seed| plan(options, seed, surroundings));
            plans.map(|planned| planned.fault.kind()).collect::<BTreeSet<_>>()
        };
        let all: BTreeSet<&str> =
            Fault::KINDS.iter().copied().filter(|it| Fault::is_in_chaos(it)).collect();
        assert_eq!(kinds("faults = 50", &ALL), all);
        let honest = Surroundings { behaviours: &[], regions: 1, uses_disks: false };
        let is_possible = |kind: &&str| *kind != "byzantine" && !Fault::needs_disks(kind);
        let without: BTreeSet<&str> = all.iter().copied().filter(is_possible).collect();
        assert_eq!(kinds("faults = 50", &honest), without);
        let behaviours = |options: &str| {
            let options = format!("faults = 100\nkinds = [\"byzantine\"]\n{options}");
            let names = ["lie", "drop", "delay"];
            let plan = plan(&options, 1, &Surroundings { behaviours: &names, ..ALL });
            let texts = plan.iter().map(ToString::to_string);
            let is_there = |name: &str| texts.clone().any(|text| text.contains(name));
            names.map(is_there)
        };
        assert_eq!(behaviours(""), [true; 3]);
        assert_eq!(behaviours("does = [\"drop\"]"), [false, true, false]);
        let two = "faults = 50\nkinds = [\"crash\", \"bridge\", \"skew\"]\nexcept = [\"skew\"]";
        assert_eq!(kinds(two, &ALL), BTreeSet::from(["crash", "bridge"]));
    }

    #[test]
    fn chaos_without_a_kind_or_with_an_unknown_one_is_an_error() {
        for (options, told) in [
            ("kinds = [\"quake\"]", "no \"quake\" faults; there are: crash"),
            ("except = [\"quake\"]", "no \"quake\" faults"),
            ("kinds = [\"crash\"]\nexcept = [\"crash\"]", "leave no kind"),
        ] {
            let text = format!("kind = \"chaos\"\nfaults = 3\n{options}");
            let error = toml::from_str::<FaultSpec>(&text).unwrap_err().to_string();
            assert!(error.contains(told), "{options}: {error}");
        }
    }
}
