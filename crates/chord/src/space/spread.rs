//! Spreads the replicas of a range over zones.

/// The first `count` candidates among which each zone is a minority, or else has as few as possible. Candidates stay
/// in their order. One whose zone is unknown shares it with no other.
pub(crate) fn spread<T: Copy, Z: PartialEq>(
    candidates: &[T],
    count: usize,
    zone: impl Fn(T) -> Option<Z>,
) -> Vec<T> {
    let zones = Vec::from_iter(candidates.iter().copied().map(zone));
    let nearer_in_zone = |index: usize| {
        zones[..index].iter().filter(|other| other.is_some() && **other == zones[index]).count()
    };
    let minority = (count.saturating_sub(1) / 2).max(1);
    let mut chosen = Vec::from_iter(0..candidates.len());
    chosen.sort_by_cached_key(|index| nearer_in_zone(*index).max(minority - 1));
    chosen.truncate(count);
    chosen.sort_unstable();
    chosen.into_iter().map(|index| candidates[index]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nearer_candidate_is_skipped_only_if_its_zone_would_be_too_large() {
        for (zones, count, expected) in [
            ("abcd", 3, &[0, 1, 2][..]),
            ("aaaa", 3, &[0, 1, 2]),
            ("aabbc", 3, &[0, 2, 4]),
            ("aaabb", 3, &[0, 1, 3]),
            ("aaabbcde", 5, &[0, 1, 3, 4, 5]),
            ("aab", 2, &[0, 2]),
            ("a??b", 3, &[0, 1, 2]),
            ("aa", 3, &[0, 1]),
        ] {
            let zone = |index| zones.chars().nth(index).filter(|zone| *zone != '?');
            assert_eq!(spread(&Vec::from_iter(0..zones.len()), count, zone), expected, "{zones}");
        }
    }
}
