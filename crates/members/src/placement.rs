//! What follows from the places of a ring's replicas: the zones that can fail, and the room for a member that leaves.

use std::collections::{BTreeMap, BTreeSet};

use crate::members::{Member, Members};

impl Members {
    /// As [`tolerated_failures`](Self::tolerated_failures), for whole zones. Also `None` if a zone is unknown, or if zones
    /// tell nothing: all members have the same, or each has its own.
    #[must_use]
    pub fn tolerated_zones(&self) -> Option<usize> {
        let zones = self.owners().map(|owner| Some((&owner.id, owner.description.zone.as_ref()?)));
        let zones: BTreeMap<_, _> = zones.collect::<Option<_>>()?;
        if !(2..zones.len()).contains(&BTreeSet::from_iter(zones.values()).len()) {
            return None;
        }
        let mut tolerated = self.tolerated_failures()?;
        for owner in self.owners() {
            let mut sizes = BTreeMap::<_, usize>::new();
            for id in replicas(owner) {
                *sizes.entry(zones.get(id)).or_default() += 1;
            }
            let mut sizes = Vec::from_iter(sizes.into_values());
            sizes.sort_unstable_by(|one, other| other.cmp(one));
            let spare = owner.description.spare_replicas?;
            let can_fail = |count: &usize| sizes[..*count].iter().sum::<usize>() <= spare;
            tolerated = tolerated.min((1..=sizes.len()).take_while(can_fail).count());
        }
        Some(tolerated)
    }

    /// A member that would exceed its limits if the node that has made the survey left the ring. This is an estimate,
    /// for records that are spread evenly.
    #[must_use]
    pub fn heir_without_room(&self) -> Option<&Member> {
        let owners = Vec::from_iter(self.owners());
        let leaving = owners.iter().find(|owner| owner.is_self)?;
        let share = |owner: &Member| owner.description.share.unwrap_or(0.0);
        let mut gains = BTreeMap::<_, f64>::new();
        for (index, owner) in owners.iter().enumerate() {
            let group = replicas(owner);
            let staying =
                Vec::from_iter(owners.iter().filter(|it| !it.is_self && group.contains(&it.id)));
            let in_zone = |heir: &Member| {
                staying.iter().filter(|it| it.description.zone == heir.description.zone).count()
            };
            let minority = (group.len().saturating_sub(1) / 2).max(1);
            let before = (0..index).rev().chain((index..owners.len()).rev());
            let candidates = before.filter(|heir| !group.contains(&owners[*heir].id));
            if group.contains(&leaving.id)
                && let Some(heir) =
                    candidates.min_by_key(|heir| in_zone(owners[*heir]).max(minority - 1))
            {
                *gains.entry(heir).or_default() += share(owner);
            }
        }
        gains.into_iter().find_map(|(index, gain)| {
            let heir = owners[index];
            let held: f64 =
                self.owners().filter(|owner| replicas(owner).contains(&heir.id)).map(share).sum();
            (heir.description.fill? * (held + gain) > held).then_some(heir)
        })
    }

    fn owners(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|it| it.description.lease.is_some() && !self.is_in_other_ring(it))
    }
}

fn replicas(owner: &Member) -> &[String] {
    owner.description.replicas.as_deref().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::{MemberInfo, MemberRange};

    /// Equal ranges, each on its owner and the two members before it.
    fn ring(zones: &str, fill: f64) -> Members {
        let count = zones.len();
        let member = |(index, zone): (usize, char)| Member {
            id: index.to_string(),
            is_self: index == 0,
            description: MemberInfo {
                share: Some(1.0 / count as f64),
                lease: Some(MemberRange::default()),
                replicas: Some(
                    (0..3).map(|step| ((index + count - step) % count).to_string()).collect(),
                ),
                spare_replicas: Some(1),
                zone: Some(zone.to_string()),
                fill: Some(fill),
                ..MemberInfo::default()
            },
            ..Member::default()
        };
        Members { members: zones.char_indices().map(member).collect(), ..Members::default() }
    }

    #[test]
    fn a_zone_can_fail_unless_it_has_more_than_the_spare_replicas_of_a_range() {
        let tolerated =
            ["abcabc", "abcab", "aab", "abc", "aaa"].map(|it| ring(it, 0.0).tolerated_zones());
        assert_eq!(tolerated, [Some(1), Some(0), Some(0), None, None]);
    }

    #[test]
    fn only_a_member_that_gains_a_range_needs_room() {
        for (zones, fill, lacks_room) in [
            ("abcde", 0.7, false),
            ("abcde", 0.8, true),
            ("abc", 1.5, false),
            ("abcabc", 0.6, true),
        ] {
            assert_eq!(ring(zones, fill).heir_without_room().is_some(), lacks_room, "{zones}");
        }
    }
}
