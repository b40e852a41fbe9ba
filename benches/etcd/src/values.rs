//! The values that a store is given. Each write has a new one, because a store may skip a value that it has already.

use std::cell::RefCell;
use std::collections::HashMap;

/// The size of a key's values, and its number among such keys.
pub(crate) type Key = (usize, u64);

/// How often each key of one store has been written.
#[derive(Default)]
pub(crate) struct Values(RefCell<HashMap<Key, u64>>);

impl Values {
    /// The value for the next write of a key.
    pub(crate) fn next(&self, key: Key) -> String {
        let mut writes = self.0.borrow_mut();
        let count = writes.entry(key).or_default();
        *count += 1;
        value(key, *count)
    }

    /// The value of the key's last write. It is the stored one unless writes of the key have overlapped.
    pub(crate) fn last(&self, key: Key) -> String {
        value(key, self.writes(key))
    }

    /// Whether some write of the key has had this value.
    pub(crate) fn contains(&self, key: Key, text: &str) -> bool {
        let write = text.split_once(':').and_then(|(write, _)| write.parse().ok());
        write.is_some_and(|it| (1..=self.writes(key)).contains(&it) && text == value(key, it))
    }

    fn writes(&self, key: Key) -> u64 {
        self.0.borrow().get(&key).copied().unwrap_or(0)
    }
}

/// The number of the write, and text with six random bits in each byte, so that compression gains little.
fn value((bytes, number): Key, write: u64) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let (mut text, mut state) = (format!("{write}:"), write << 32 ^ number);
    while text.len() < bytes {
        // The linear congruential generator of Knuth's MMIX.
        state =
            state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        text.push(char::from(LETTERS[(state >> 58) as usize]));
    }
    text
}
