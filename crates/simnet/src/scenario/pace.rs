//! The rate of user operations.

use rand::RngExt as _;
use rand::rngs::Xoshiro256PlusPlus;
use serde::Deserialize;

use crate::scenario::spread::{Span, Spread};

/// The rate of user operations during a phase.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pace {
    /// The interval between operations, at least 100 µs. Each interval is drawn from this range.
    pub every: Spread<Span>,
    /// How long before the end of the phase the operations end, so that their effects can be measured.
    /// Default: 0.
    #[serde(default)]
    pub quiet: Span,
}

impl Pace {
    const SHORTEST: u64 = 100;

    /// Returns the time of the operation after the one at `from`, or `None` if no more fit into a
    /// phase that ends at `until`.
    #[must_use]
    pub fn next(&self, from: Span, until: Span, rng: &mut Xoshiro256PlusPlus) -> Option<Span> {
        let least = self.every.least().0.max(Self::SHORTEST);
        let at = from.0 + rng.random_range(least..=self.every.most().0.max(least));
        (at + self.quiet.0 <= until.0).then_some(Span(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::streams::stream;

    #[test]
    fn operations_end_before_the_quiet_time() {
        let seconds = Span::from_secs;
        let every = Spread::between(seconds(1), seconds(3));
        let pace = Pace { every, quiet: seconds(10) };
        let mut rng = stream(1, "users", 0);
        let next = |at: &Span| pace.next(*at, seconds(100), &mut rng);
        let times: Vec<Span> = std::iter::successors(Some(seconds(0)), next).collect();
        assert!(times.len() > 30 && times.last() <= Some(&seconds(90)), "{times:?}");
        assert!(
            times.is_sorted_by(|one, next| (1_000_000..=3_000_000).contains(&(next.0 - one.0)))
        );
    }
}
