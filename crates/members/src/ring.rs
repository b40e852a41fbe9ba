//! What the descriptions of its members say about a ring as a whole.

use crate::members::{Member, Members};

impl Members {
    /// Whether a node reports another ring than the one that has made the survey. It then counts for no figure.
    #[must_use]
    pub fn is_in_other_ring(&self, member: &Member) -> bool {
        let own = self.members.iter().find(|it| it.is_self);
        own.is_some_and(|own| own.description.has_other_ring_than(&member.description))
    }

    /// How many more members of a ring can fail at once, whichever they are, before a range stops serving or loses its
    /// last replica. `None` if the network is no ring, or if some owners do not report their replicas.
    #[must_use]
    pub fn tolerated_failures(&self) -> Option<usize> {
        let all = || {
            self.members.iter().filter(|it| !self.is_in_other_ring(it)).map(|it| &it.description)
        };
        if self.is_truncated || all().all(|it| it.replicas.is_none()) {
            return None;
        }
        let owners = || all().filter(|it| it.lease.is_some());
        let leased: f64 = owners().filter_map(|it| it.share).sum();
        if (leased - 1.0).abs() > ROUNDING {
            // The rest can belong to nodes that answer no survey.
            return all().all(|it| it.state != "unknown").then_some(0);
        }
        if !self.unlinked_neighbours().is_empty() {
            return Some(0);
        }
        let silent: Vec<_> =
            self.members.iter().filter(|it| it.description.state == "unreachable").collect();
        let is_silent = |id: &&String| silent.iter().any(|member| member.id == **id);
        let spare = owners().map(|owner| {
            let unnoticed = owner.replicas.iter().flatten().filter(is_silent).count();
            Some(owner.spare_replicas?.saturating_sub(unnoticed))
        });
        spare.collect::<Option<Vec<_>>>()?.into_iter().min()
    }

    /// The neighbours in a ring that both run, but have no connection to each other.
    #[must_use]
    pub fn unlinked_neighbours(&self) -> Vec<[&Member; 2]> {
        // Nodes that join, leave or fail change their connections.
        let is_settled = |index: &usize| {
            let it = &self.members[*index].description;
            it.is_expected
                && it.replicas.is_some()
                && matches!(&*it.state, "ready" | "connecting" | "no_majority")
        };
        let has_place = |index: &usize| {
            let it = &self.members[*index].description;
            (it.is_expected || it.role != Some(crate::MemberRole::Client))
                && !self.is_in_other_ring(&self.members[*index])
        };
        let ring: Vec<_> = (0..self.members.len()).filter(has_place).collect();
        let closing = (ring.len() > 2).then(|| [ring[0], ring[ring.len() - 1]]);
        let pairs = ring.windows(2).map(|pair| [pair[0], pair[1]]).chain(closing);
        pairs
            .filter(|pair| !self.is_truncated && pair.iter().all(is_settled))
            .filter(|pair| self.links.binary_search(pair).is_err())
            .map(|pair| pair.map(|index| &self.members[index]))
            .collect()
    }
}

/// The error in the sum of all shares.
const ROUNDING: f64 = 1e-9;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::{MemberInfo, MemberRange};

    fn ring(spare: [Option<usize>; 3]) -> Members {
        let members = spare.map(|spare_replicas| Member {
            description: MemberInfo {
                state: "ready".to_owned(),
                share: Some(1.0 / 3.0),
                lease: Some(MemberRange::default()),
                replicas: Some(Vec::new()),
                is_expected: true,
                spare_replicas,
                ..MemberInfo::default()
            },
            ..Member::default()
        });
        Members {
            members: members.into(),
            links: vec![[0, 1], [0, 2], [1, 2]],
            ..Members::default()
        }
    }

    #[test]
    fn the_weakest_range_decides_and_an_unreported_one_leaves_the_answer_open() {
        assert_eq!(ring([Some(2), Some(1), Some(2)]).tolerated_failures(), Some(1));
        assert_eq!(ring([Some(2), None, Some(2)]).tolerated_failures(), None);
        for (state, expected) in [("unreachable", Some(0)), ("unknown", None)] {
            let mut ring = ring([Some(2); 3]);
            ring.members[0].description =
                MemberInfo { state: state.to_owned(), ..MemberInfo::default() };
            assert_eq!(ring.tolerated_failures(), expected);
        }
    }

    #[test]
    fn a_ring_that_one_member_holds_together_bears_no_failure() {
        for link in 0..3 {
            let mut ring = ring([Some(1); 3]);
            ring.links.remove(link);
            assert_eq!((ring.unlinked_neighbours().len(), ring.tolerated_failures()), (1, Some(0)));
        }
    }
}
