//! How many failures a ring can bear, and which members weaken it, in words.

use std::collections::BTreeMap;

use rs2p_control::output::{Output, Style, name};
use rs2p_control::replies::Tolerance;
use rs2p_members::{Member, MemberInfo, MemberRole, Members};

use super::{Health, State};
use crate::node::listen::{is_loopback, is_unspecified};

/// Adds what the other members report to the health of one.
pub(crate) fn assess(health: &mut Health, listing: &Members) {
    health.tolerance = match (tolerance(listing), health.tolerance) {
        // The node has probed its replicas since the survey began, which outdates the count of disks too.
        (Some(all), Some(own)) if own.failures < all.failures => {
            Some(Tolerance { whole_ring: true, ..own })
        }
        (all, own) => all.or(own),
    };
    if let Some(replaced) = names(replaced(listing).map(of_member)) {
        let remedy = format!(
            "nodes with new ids have the addresses of {replaced}, so those stores seem lost. Start all \
             members that still exist; then restore the backups of the others, or give them up with \
             `rs2p recover`"
        );
        health.advise(State::NoMajority, remedy);
    }
    warnings(listing).into_iter().for_each(|warning| health.warn(warning));
}

pub(super) fn tolerance(listing: &Members) -> Option<Tolerance> {
    let failures = listing.tolerated_failures()?;
    let stores: BTreeMap<_, _> =
        listing.members.iter().map(|it| (&it.id, it.description.has_store)).collect();
    let owners = own_ring(listing).map(|it| &it.description).filter(|it| it.lease.is_some());
    let on_disk = owners.map(|owner| -> Option<usize> {
        owner.replicas.iter().flatten().map(|id| stores.get(id)?.map(usize::from)).sum()
    });
    let durable_replicas = on_disk.collect::<Option<Vec<_>>>().and_then(|it| it.into_iter().min());
    Some(Tolerance {
        failures,
        whole_ring: true,
        durable_replicas,
        zones: listing.tolerated_zones(),
    })
}

/// Adds its line for people.
pub(super) fn with_tolerance(output: Output, tolerance: Tolerance) -> Output {
    output.line([(Style::Faint, sentence(tolerance))])
}

pub fn sentence(Tolerance { failures, whole_ring, durable_replicas, zones }: Tolerance) -> String {
    let subject = if whole_ring { "the ring" } else { "this node's range" };
    let plural = if failures == 1 { "" } else { "s" };
    let disks = match durable_replicas {
        None => String::new(),
        Some(0) => "; a power cut would lose keys".to_owned(),
        Some(1) => "; some keys are on only 1 disk".to_owned(),
        Some(count) => format!("; each key is on at least {count} disks"),
    };
    let zones = match zones {
        None => String::new(),
        Some(0) => ", but not the loss of a whole machine or zone".to_owned(),
        Some(1) => ", or the loss of 1 zone".to_owned(),
        Some(count) => format!(", or the loss of {count} zones"),
    };
    format!("{subject} can bear {failures} failure{plural} now{zones}{disks}")
}

/// Names the members that are down, cut off from another one, without a disk, in another ring, or at a wrong address.
pub(super) fn warnings(listing: &Members) -> Vec<String> {
    let those = |is: fn(&MemberInfo) -> bool| {
        own_ring(listing).filter(move |it| is(&it.description)).map(of_member)
    };
    let absent =
        listing.absent.iter().map(|it| label(&it.id, it.name.as_deref(), it.addr.as_deref()));
    let down = those(|it| it.state == UNREACHABLE).chain(absent);
    let in_memory = those(|it| it.is_expected && it.has_store == Some(false));
    let unknown = those(|it| it.has_unknown_keys);
    let groups = [
        rings(listing),
        (listing.tolerated_zones() == Some(0) && listing.tolerated_failures() > Some(0)).then(|| {
            "one machine or zone has too many replicas of a range: add members in another zone. `rs2p members` shows the zones"
                .to_owned()
        }),
        names(down).map(|it| format!("down or unreachable: {it}")),
        names(unheard(listing)).map(|it| {
            format!(
                "{it}, although they run: check the firewalls between them, their disks, and whether they are full"
            )
        }),
        names(in_memory).map(|it| format!("without a disk, so their data is only in memory: {it}")),
        names(unknown).map(|it| {
            format!("keys are unknown, because all their stores are away, in the range of {it}")
        }),
    ];
    let unlinked = listing.unlinked_neighbours().into_iter().take(MAX_NAMED).map(|pair| {
        let addresses = pair.iter().filter_map(|it| it.description.addr.as_ref()?.parse().ok());
        let remedy = if addresses.into_iter().any(|it| is_loopback(&it)) {
            "give them addresses that other machines reach, with --listen or --advertise"
        } else {
            "check the firewalls, and run `rs2p doctor ADDRESS` on their machines"
        };
        let [one, other] = pair.map(of_member);
        format!("{one} and {other} are unreachable for each other: {remedy}")
    });
    groups.into_iter().flatten().chain(unlinked).chain(wrong_addresses(listing)).collect()
}

fn own_ring(listing: &Members) -> impl Iterator<Item = &Member> {
    listing.members.iter().filter(|it| !listing.is_in_other_ring(it))
}

/// The nodes that have described themselves.
fn answering(listing: &Members) -> impl Iterator<Item = &Member> {
    listing.members.iter().filter(|it| it.description.protocols.is_some())
}

/// What each ring holds, if there are several. A sum would count replicas, and so favour the ring with more members.
fn rings(listing: &Members) -> Option<String> {
    let mut rings = BTreeMap::<_, Vec<_>>::new();
    for member in listing.members.iter().filter(|it| it.description.is_expected) {
        if let MemberInfo { ring: Some(ring), records: Some(count), .. } = &member.description {
            let plural = if *count == 1 { "" } else { "s" };
            rings
                .entry(ring)
                .or_default()
                .push(format!("{count} record{plural} on {}", of_member(member)));
        }
    }
    let own = listing.members.iter().find(|it| it.is_self)?.description.ring.as_ref();
    let count = rings.len();
    let parts = rings.into_iter().take(MAX_NAMED).filter_map(|(ring, members)| {
        let whose = if own == Some(ring) { "this node's ring" } else { "another ring" };
        Some(format!("{whose} ({ring:.100}) holds {}", names(members.into_iter())?))
    });
    (count > 1)
        .then(|| format!("there are {count} rings: {}", parts.collect::<Vec<_>>().join("; ")))
}

/// The unreachable members at whose address another node answers.
fn replaced(listing: &Members) -> impl Iterator<Item = &Member> {
    listing.members.iter().filter(|member| {
        let MemberInfo { state, addr, .. } = &member.description;
        state == UNREACHABLE
            && addr.is_some()
            && answering(listing).any(|it| it.description.addr == *addr)
    })
}

/// Names the owners that wait for a replica which has answered the survey.
fn unheard(listing: &Members) -> impl Iterator<Item = String> {
    own_ring(listing).flat_map(move |owner| {
        let silent =
            answering(listing).filter(move |it| owner.description.waits_for.contains(&it.id));
        silent.map(move |it| format!("{} gets no answer from {}", of_member(owner), of_member(it)))
    })
}

/// Warns of announced addresses that cannot lead to their member.
fn wrong_addresses(listing: &Members) -> impl Iterator<Item = String> {
    let mut holders = BTreeMap::<_, Vec<_>>::new();
    for member in answering(listing).filter(|it| it.description.role != Some(MemberRole::Client)) {
        if let Some(address) = &member.description.addr {
            holders.entry(address).or_default().push(member);
        }
    }
    let warnings = holders.into_iter().filter_map(|(address, members)| {
        let problem = match members[..] {
            [_, _, ..] => "several members announce one address",
            // A node's health covers its own address.
            [only] if !only.is_self && address.parse().is_ok_and(|it| is_unspecified(&it)) => {
                "a member announces an address that no other machine can dial"
            }
            _ => return None,
        };
        Some(format!(
            "{problem}: {}. Correct --advertise",
            names(members.into_iter().map(of_member))?
        ))
    });
    warnings.take(MAX_NAMED)
}

fn names(mut labels: impl Iterator<Item = String>) -> Option<String> {
    let named = labels.by_ref().take(MAX_NAMED).reduce(|all, it| format!("{all}, {it}"))?;
    Some(match labels.count() {
        0 => named,
        more => format!("{named}, and {more} more"),
    })
}

pub(crate) fn of_member(member: &Member) -> String {
    label(&member.id, member.description.name.as_deref(), member.description.addr.as_deref())
}

/// Other nodes choose these texts, so they are cut.
fn label(id: &str, given: Option<&str>, address: Option<&str>) -> String {
    let place = name(id).1 + &address.map(|it| format!(" at {it:.100}")).unwrap_or_default();
    match given {
        Some(given) => format!("{given:.100} ({place})"),
        None => place,
    }
}

/// The state of a member that does not answer.
pub const UNREACHABLE: &str = "unreachable";
/// Members in one warning.
const MAX_NAMED: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    /// Two connected members that each report a spare replica.
    fn pair() -> Members {
        let mut listing = Members::default();
        listing.links.push([0, 1]);
        for id in ["a", "b"] {
            let mut member = Member::default();
            member.id = id.to_owned();
            let it = &mut member.description;
            (it.share, it.spare_replicas) = (Some(0.5), Some(1));
            it.lease.get_or_insert_default();
            it.replicas.get_or_insert_default();
            it.protocols.get_or_insert_default();
            listing.members.push(member);
        }
        listing
    }

    #[test]
    fn the_lower_of_the_survey_and_the_own_figure_counts() {
        for (failures, expected) in [(0, 0), (2, 1)] {
            let mut health = Health::default();
            health.tolerance = Some(Tolerance {
                failures,
                whole_ring: false,
                durable_replicas: None,
                zones: None,
            });
            assess(&mut health, &pair());
            assert_eq!(
                health.tolerance.map(|it| (it.failures, it.whole_ring)),
                Some((expected, true))
            );
        }
    }

    #[test]
    fn a_replica_that_runs_but_does_not_answer_its_owner_is_named() {
        let mut listing = pair();
        assert!(warnings(&listing).is_empty());
        listing.members[0].description.waits_for.push("b".to_owned());
        assert!(warnings(&listing)[0].contains("gets no answer from b"));
    }
}
