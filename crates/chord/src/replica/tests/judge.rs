//! What users may see of one counter. It knows nothing of the protocol.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Call {
    /// Returns the sum.
    Add(u64),
    /// Returns 1 if there was a value, and otherwise 0.
    Delete,
    /// Returns the value, or 0. The number tells reads apart.
    Read(u8),
}

/// The first attempt of each call, and each result, in the order of time.
#[derive(Debug, Default, Hash)]
pub(super) struct History(Vec<(Call, Option<u64>)>);

impl History {
    /// Returns the number of the call.
    pub(super) fn begin(&mut self, call: Call) -> usize {
        if !self.0.contains(&(call, None)) {
            self.0.push((call, None));
        }
        self.calls().position(|other| other == call).unwrap()
    }

    pub(super) fn end(&mut self, number: usize, result: u64) {
        let call = self.calls().nth(number).unwrap();
        self.0.push((call, Some(result)));
    }

    pub(super) fn ends_with_answer(&self) -> bool {
        self.0.last().is_some_and(|(_, result)| result.is_some())
    }

    pub(super) fn is_linearizable(&self) -> bool {
        has_order(&self.0, 0)
    }

    fn calls(&self) -> impl Iterator<Item = Call> {
        self.0.iter().filter(|(_, result)| result.is_none()).map(|(call, _)| *call)
    }
}

/// Any call that began before the first result can be the next. A call without a result need never take place.
fn has_order(entries: &[(Call, Option<u64>)], value: u64) -> bool {
    let Some(first) = entries.iter().position(|(_, result)| result.is_some()) else { return true };
    entries[..first].iter().any(|(call, _)| {
        let (value, expected) = match call {
            Call::Add(amount) => (value + amount, value + amount),
            Call::Delete => (0, u64::from(value > 0)),
            Call::Read(_) => (value, value),
        };
        let (own, rest): (Vec<_>, Vec<_>) =
            entries.iter().copied().partition(|(other, _)| other == call);
        own.iter().all(|(_, result)| result.is_none_or(|it| it == expected))
            && has_order(&rest, value)
    })
}
