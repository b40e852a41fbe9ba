//! The timestamp extension of MessagePack, for times in milliseconds since 1970.

#[cfg(target_family = "wasm")]
pub(crate) const TYPE: i8 = -1;

/// The shortest of the three forms.
pub(crate) fn encode(millis: i64) -> Vec<u8> {
    let (seconds, nanos) = (millis.div_euclid(1_000), millis.rem_euclid(1_000) as u32 * MILLI);
    match u32::try_from(seconds) {
        Ok(seconds) if nanos == 0 => seconds.to_be_bytes().into(),
        _ if seconds >> 34 == 0 => (u64::from(nanos) << 34 | seconds as u64).to_be_bytes().into(),
        _ => [&nanos.to_be_bytes()[..], &seconds.to_be_bytes()].concat(),
    }
}

/// `None` unless a `Date` holds the time exactly, and gives the same bytes again.
pub(crate) fn decode(bytes: &[u8]) -> Option<i64> {
    let number = bytes.iter().fold(0_u128, |number, byte| number << 8 | u128::from(*byte));
    let (seconds, nanos) = match bytes.len() {
        4 | 8 => ((number & ((1 << 34) - 1)) as i64, (number >> 34) as u32),
        12 => (number as i64, (number >> 64) as u32),
        _ => return None,
    };
    let millis = seconds.checked_mul(1_000)?.checked_add((nanos / MILLI).into())?;
    (millis.unsigned_abs() <= LAST_DATE && encode(millis) == bytes).then_some(millis)
}

/// In nanoseconds.
const MILLI: u32 = 1_000_000;

/// The range of a `Date`, in milliseconds before and after 1970.
const LAST_DATE: u64 = 8_640_000_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_time_has_its_shortest_form_and_comes_back() {
        assert_eq!(encode(1_000), [0, 0, 0, 1]);
        assert_eq!(encode(1_001), [0, 0x3d, 9, 0, 0, 0, 0, 1]);
        assert_eq!(encode(-1_000), [0, 0, 0, 0, 255, 255, 255, 255, 255, 255, 255, 255]);
        for millis in [0, 1, -1, 1_000 << 32, 1_000 << 34, LAST_DATE as i64, -(LAST_DATE as i64)] {
            assert_eq!(decode(&encode(millis)), Some(millis));
        }
    }

    #[test]
    fn a_time_that_a_date_would_round_is_no_date() {
        assert_eq!(decode(&[0, 0, 0, 4, 0, 0, 0, 1]), None);
        assert_eq!(decode(&encode(LAST_DATE as i64 + 1)), None);
    }
}
