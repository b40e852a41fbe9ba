//! SHA-256, by the fastest implementation that is built in.

use sha2::Digest as _;
use sha2::block_api::compress256;

/// Bytes of a digest.
pub(crate) const DIGEST: usize = 32;

/// The state before the first block (FIPS 180-4, section 5.3.3).
const START: [u32; 8] = [
    0x6a09_e667,
    0xbb67_ae85,
    0x3c6e_f372,
    0xa54f_f53a,
    0x510e_527f,
    0x9b05_688c,
    0x1f83_d9ab,
    0x5be0_cd19,
];
/// Bytes of a block, and those that the length takes in the last one.
const BLOCK: usize = 64;
const LENGTH: usize = 8;

/// SHA-256 of data in several parts.
pub struct Sha256(Implementation);

enum Implementation {
    Sha2(sha2::Sha256),
    #[cfg(all(feature = "ring", target_arch = "x86_64"))]
    Ring(ring::digest::Context),
}

impl Sha256 {
    /// Begins with this part.
    #[must_use]
    pub fn new_with_prefix(part: impl AsRef<[u8]>) -> Self {
        let mut hash =
            Self::faster().unwrap_or_else(|| Self(Implementation::Sha2(sha2::Sha256::new())));
        hash.update(part);
        hash
    }

    /// The digest of data in one part.
    #[must_use]
    pub fn digest(data: impl AsRef<[u8]>) -> [u8; DIGEST] {
        digest(data.as_ref())
    }

    /// Adds a part.
    pub fn update(&mut self, part: impl AsRef<[u8]>) {
        match &mut self.0 {
            Implementation::Sha2(hash) => hash.update(part),
            #[cfg(all(feature = "ring", target_arch = "x86_64"))]
            Implementation::Ring(hash) => hash.update(part.as_ref()),
        }
    }

    /// The digest of all parts.
    #[must_use]
    pub fn finalize(self) -> [u8; DIGEST] {
        match self.0 {
            Implementation::Sha2(hash) => hash.finalize().into(),
            #[cfg(all(feature = "ring", target_arch = "x86_64"))]
            Implementation::Ring(hash) => {
                let mut digest = [0; DIGEST];
                digest.copy_from_slice(hash.finish().as_ref());
                digest
            }
        }
    }

    /// Without SHA extensions, `sha2` runs portable code, and `ring` uses vector instructions.
    #[inline]
    fn faster() -> Option<Self> {
        #[cfg(all(feature = "ring", target_arch = "x86_64"))]
        if !is_x86_feature_detected!("sha") {
            return Some(Self::ring());
        }
        None
    }

    #[cfg(all(feature = "ring", target_arch = "x86_64"))]
    fn ring() -> Self {
        Self(Implementation::Ring(ring::digest::Context::new(&ring::digest::SHA256)))
    }
}

/// The digest of `body`.
///
/// The library's hasher gathers input of any shape into blocks, which for the short messages of a
/// chatty network takes a sixth of the time of hashing. A body in one piece needs none of that:
/// its blocks are hashed where they are, and only the last one is put together here.
pub(crate) fn digest(body: &[u8]) -> [u8; DIGEST] {
    if let Some(mut hash) = Sha256::faster() {
        hash.update(body);
        return hash.finalize();
    }
    let mut state = START;
    let (blocks, rest) = body.as_chunks::<BLOCK>();
    compress256(&mut state, blocks);
    // Padding (section 5.1.1): a one bit, zeros, and the length in bits.
    let mut last = [[0; BLOCK]; 2];
    let used = if rest.len() < BLOCK - LENGTH { 1 } else { 2 };
    let padded = last[..used].as_flattened_mut();
    padded[..rest.len()].copy_from_slice(rest);
    padded[rest.len()] = 0x80;
    let end = padded.len() - LENGTH;
    padded[end..].copy_from_slice(&(body.len() as u64 * 8).to_be_bytes());
    compress256(&mut state, &last[..used]);
    let mut digest = [0; DIGEST];
    for (bytes, word) in digest.as_chunks_mut().0.iter_mut().zip(state) {
        *bytes = word.to_be_bytes();
    }
    digest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_implementations_agree_on_data_in_parts() {
        let body: Vec<u8> = (0..400u32).map(|n| (n * 31) as u8).collect();
        for cut in 0..body.len() {
            let (first, second) = body.split_at(cut);
            let hashes = [
                Sha256::new_with_prefix([]),
                #[cfg(all(feature = "ring", target_arch = "x86_64"))]
                Sha256::ring(),
            ];
            for mut hash in hashes {
                hash.update(first);
                hash.update(second);
                assert_eq!(hash.finalize(), digest(&body), "{cut}");
            }
        }
    }

    #[test]
    fn it_is_the_librarys_digest_for_every_way_of_padding() {
        let body: Vec<u8> = (0..400u32).map(|n| (n * 31) as u8).collect();
        for length in 0..body.len() {
            let expected: [u8; DIGEST] = sha2::Sha256::digest(&body[..length]).into();
            assert_eq!(digest(&body[..length]), expected, "{length}");
        }
    }
}
