//! The definition of a fault in a scenario file.

use std::fmt;

use serde::Deserialize;
use toml::Table;

use super::chaos::{self, Chaos, Surroundings};
use super::options::Options;
use super::{Fault, PlannedFault, Target};
use crate::engine::streams::Draws;
use crate::scenario::spread::Span;

/// The definition of a fault in a scenario file.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Table")]
pub(crate) struct FaultSpec(Table);

impl TryFrom<Table> for FaultSpec {
    type Error = String;

    fn try_from(table: Table) -> Result<Self, String> {
        let spec = Self(table);
        // Whether the options are valid does not depend on what is drawn.
        let surroundings = Surroundings { behaviours: &[], regions: 1, uses_disks: true };
        spec.try_plan(0, "", (0, 1), &surroundings, &mut |_, _| {})?;
        Ok(spec)
    }
}

impl FaultSpec {
    /// What this seed makes of it, in a phase with this beginning and end; `chaos` becomes many
    /// faults. `drawn` receives what was left to the seed, with its place.
    pub(crate) fn plan(
        &self,
        seed: u64,
        place: &str,
        phase: (u64, u64),
        surroundings: &Surroundings<'_>,
        drawn: &mut dyn FnMut(String, &dyn fmt::Display),
    ) -> Vec<PlannedFault> {
        // All errors were reported when the scenario was read.
        self.try_plan(seed, place, phase, surroundings, drawn).unwrap_or_default()
    }

    fn try_plan(
        &self,
        seed: u64,
        place: &str,
        phase: (u64, u64),
        surroundings: &Surroundings<'_>,
        drawn: &mut dyn FnMut(String, &dyn fmt::Display),
    ) -> Result<Vec<PlannedFault>, String> {
        let known = || format!("one of {}, {}", Fault::KINDS.join(", "), chaos::NAME);
        let mut options = Options::new(&self.0, seed, place, drawn)
            .map_err(|missing| format!("{missing}, {}", known()))?;
        let kind = options.kind();
        if kind != chaos::NAME && !Fault::KINDS.contains(&kind) {
            return Err(format!("there is no {kind:?} fault: the kind is {}", known()));
        }
        let at = phase.0 + options.optional("at")?.unwrap_or(Span(0)).0;
        let until = options.optional::<Span>("lasts")?.map(|lasts| at + lasts.0);
        if kind == chaos::NAME {
            let chaos = Chaos::read(&mut options)?;
            options.finish()?;
            let end = until.unwrap_or(phase.1).min(phase.1);
            return Ok(chaos.plan(seed, &format!("{place}.faults"), (at, end), surroundings));
        }
        let fault = Fault::read(kind, &mut options)?;
        let target = Target::read(&mut options)?.unwrap_or_else(|| Fault::usual_target(kind));
        let odds = options.share("odds")?;
        options.finish()?;
        let occurs = odds.is_none_or(|odds| Draws::new(seed, place, 0).chance(odds));
        let planned = PlannedFault { number: 0, chaos: odds.map(|_| 0), at, until, target, fault };
        Ok(Vec::from_iter(occurs.then_some(planned)))
    }

    /// Whether it stands for many faults, drawn at random.
    pub(crate) fn is_chaos(&self) -> bool {
        self.0.get("kind").and_then(|kind| kind.as_str()) == Some(chaos::NAME)
    }

    /// Whether it only exists where nodes have disks.
    pub(crate) fn needs_disks(&self) -> bool {
        let kind = self.0.get("kind").and_then(|kind| kind.as_str());
        kind.is_some_and(Fault::needs_disks)
    }

    /// The byzantine behaviours that it names: one, or several for `chaos`.
    pub(crate) fn behaviours(&self) -> impl Iterator<Item = &str> {
        let does = self.0.get("does").into_iter();
        does.flat_map(|does| does.as_array().map_or(std::slice::from_ref(does), Vec::as_slice))
            .filter_map(|does| does.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<FaultSpec, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn the_seed_decides_whether_a_fault_with_odds_occurs() {
        let spec = read("kind = \"pause\"\nodds = 0.25").unwrap();
        let surroundings = Surroundings { behaviours: &[], regions: 1, uses_disks: false };
        let plan = |seed| spec.plan(seed, "", (0, 1), &surroundings, &mut |_, _| {});
        assert!((200..300).contains(&(0..1_000).flat_map(plan).count()));
    }

    #[test]
    fn a_fault_takes_the_options_of_its_kind_and_no_others() {
        for good in [
            "kind = \"crash\"\nshare = 0.3\nsilent = true",
            "kind = \"partition\"\nshare = 0.5\nlasts = \"5 min\"\none_way = true",
            "kind = \"churn\"\nup = \"10 min\"\ndown = \"1 min\"",
            "kind = \"skew\"\nnodes = 1\nahead = \"365 days\"",
            "kind = \"pause\"\nregion = \"0 .. 2\"",
            "kind = \"chaos\"\nfaults = \"3 .. 8\"",
        ] {
            read(good).unwrap();
        }
        for (bad, told) in [
            ("kind = \"quake\"", "one of crash, churn"),
            ("share = 0.3", "needs a kind"),
            ("kind = \"pause\"\none_way = true", "a pause fault takes no `one_way`"),
            ("kind = \"flap\"", "a flap fault needs `every`"),
            ("kind = \"flap\"\nevery = \"often\"", "`every`: "),
            ("kind = \"crash\"\nshare = 1.5", "a share goes from 0 to 1"),
            ("kind = \"crash\"\nshare = 0.5\nnodes = 2", "one of `share`, `nodes`, `only`"),
            ("kind = \"crash\"\nonly = []", "`only` names no node"),
            ("kind = \"break\"\nchance = 2.0", "a chance goes from 0 to 1"),
            ("kind = \"crash\"\nsnare = 0.5", "a crash fault takes no `snare`"),
            ("kind = \"drift\"\nppm = 1000000", "500000"),
            ("kind = \"datagrams\"", "needs one of `loss`"),
            ("kind = \"chaos\"\nfaults = 3\nnodes = 2", "a chaos fault takes no `nodes`"),
        ] {
            let error = read(bad).unwrap_err();
            assert!(error.contains(told), "{bad}: {error}");
        }
    }
}
