//! How many failures a ring can bear, and which members weaken it, in words.

use std::collections::BTreeMap;

use rs2p_members::{Member, MemberInfo, Members};

use super::Health;
use crate::model::output::{Output, Style, name};
use crate::model::replies::Tolerance;
use crate::node::listen::is_loopback;

/// Adds what the other members report to the health of one.
pub(crate) fn assess(health: &mut Health, listing: &Members) {
    health.tolerance = tolerance(listing).or(health.tolerance);
    warnings(listing).into_iter().for_each(|warning| health.warn(warning));
}

pub(super) fn tolerance(listing: &Members) -> Option<Tolerance> {
    let failures = listing.tolerated_failures()?;
    let stores: BTreeMap<_, _> =
        listing.members.iter().map(|it| (&it.id, it.description.has_store)).collect();
    let owners = listing.members.iter().map(|it| &it.description).filter(|it| it.lease.is_some());
    let on_disk = owners.map(|owner| -> Option<usize> {
        owner.replicas.iter().flatten().map(|id| stores.get(id)?.map(usize::from)).sum()
    });
    let durable_replicas = on_disk.collect::<Option<Vec<_>>>().and_then(|it| it.into_iter().min());
    Some(Tolerance { failures, whole_ring: true, durable_replicas })
}

pub(super) fn with_tolerance(output: Output, tolerance: Tolerance) -> Output {
    output
        .field("tolerance", serde_json::json!(tolerance))
        .line([(Style::Faint, sentence(tolerance))])
}

pub(crate) fn sentence(Tolerance { failures, whole_ring, durable_replicas }: Tolerance) -> String {
    let subject = if whole_ring { "the ring" } else { "this node's range" };
    let plural = if failures == 1 { "" } else { "s" };
    let disks = match durable_replicas {
        None => String::new(),
        Some(0) => "; a power cut would lose keys".to_owned(),
        Some(1) => "; some keys are on only 1 disk".to_owned(),
        Some(count) => format!("; each key is on at least {count} disks"),
    };
    format!("{subject} can bear {failures} failure{plural} now{disks}")
}

/// Names the members that are down, cut off from a neighbour, or without a disk.
pub(super) fn warnings(listing: &Members) -> Vec<String> {
    let those = |is: fn(&MemberInfo) -> bool| {
        listing.members.iter().filter(move |it| is(&it.description)).map(of_member)
    };
    let absent =
        listing.absent.iter().map(|it| label(&it.id, it.name.as_deref(), it.addr.as_deref()));
    let down = those(|it| it.state == "unreachable").chain(absent);
    let in_memory = those(|it| it.is_expected && it.has_store == Some(false));
    let unknown = those(|it| it.has_unknown_keys);
    let groups = [
        names(down).map(|it| format!("down or unreachable: {it}")),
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
    groups.into_iter().flatten().chain(unlinked).collect()
}

fn names(mut labels: impl Iterator<Item = String>) -> Option<String> {
    let named = labels.by_ref().take(MAX_NAMED).reduce(|all, it| format!("{all}, {it}"))?;
    Some(match labels.count() {
        0 => named,
        more => format!("{named}, and {more} more"),
    })
}

fn of_member(member: &Member) -> String {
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

/// Members in one warning.
const MAX_NAMED: usize = 8;
