//! What shows that a record is of its owner: a signature of that record alone, or one that it shares with others.
//!
//! A shared signature covers the root of a hash tree whose leaves are the digests of records. Each record keeps its path
//! to that root, so it can be proven without the others.

use rs2p_base::Signature;
use rs2p_wire::Sha256;

use crate::record::{Hash, first};

/// The most records that share a signature. A deeper tree would save little time, and make each record longer.
pub(crate) const MAX_SHARING: usize = 1 << MAX_DEPTH;
const MAX_DEPTH: usize = 6;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proof {
    pub(crate) signature: Signature,
    /// The siblings on the way from the record to the root. Empty if the record has a signature of its own.
    path: Box<[Hash]>,
}

impl Proof {
    pub(crate) fn single(signature: Signature) -> Box<Self> {
        Box::new(Self { signature, path: Box::default() })
    }

    /// A proof for each of at least two digests. `sign` signs the root of their tree.
    pub(crate) fn shared(
        digests: &[Hash],
        sign: impl FnOnce(Hash) -> Option<Signature>,
    ) -> Option<Vec<Self>> {
        debug_assert!(
            (2..=MAX_SHARING).contains(&digests.len()),
            "a signature is shared by 2 to `MAX_SHARING` records"
        );
        // Node `n` has the children `2n` and `2n + 1`, and the leaves are the second half.
        let leaves = digests.len();
        let mut tree = [vec![Hash::default(); leaves], digests.to_vec()].concat();
        for node in (1..leaves).rev() {
            tree[node] = parent(children(tree[2 * node], tree[2 * node + 1]));
        }
        let signature = sign(tree[1])?;
        let proofs = (leaves..2 * leaves).map(|leaf| {
            let path = (0..leaf.ilog2()).map(|level| tree[(leaf >> level) ^ 1]).collect();
            Self { signature, path }
        });
        Some(proofs.collect())
    }

    pub(crate) fn is_shared(&self) -> bool {
        !self.path.is_empty()
    }

    /// The length of [`to_bytes`](Self::to_bytes).
    pub(crate) fn size(&self) -> usize {
        Signature::BYTES + size_of_val(&*self.path)
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        [&self.signature.to_bytes(), self.path.as_flattened()].concat()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Box<Self>> {
        let (signature, path) = bytes.split_first_chunk()?;
        let (path, []) = path.as_chunks() else { return None };
        if path.len() > MAX_DEPTH {
            return None;
        }
        Some(Box::new(Self { signature: Signature::from_bytes(signature), path: path.into() }))
    }
}

/// Follows paths. Neighbouring records have most inner nodes in common, so it keeps the last one of each depth.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    known: [Option<(Children, Hash)>; MAX_DEPTH],
}

impl Paths {
    /// The root that a proof leads to from the digest of a record.
    pub(crate) fn root(&mut self, proof: &Proof, digest: Hash) -> Hash {
        let mut node = digest;
        for (sibling, known) in
            proof.path.iter().zip(self.known[..proof.path.len()].iter_mut().rev())
        {
            let pair = children(node, *sibling);
            node = match *known {
                Some((last, parent)) if last == pair => parent,
                _ => parent(pair),
            };
            *known = Some((pair, node));
        }
        node
    }
}

type Children = [Hash; 2];

/// They are sorted, so a path needs no directions.
fn children(one: Hash, other: Hash) -> Children {
    [one.min(other), one.max(other)]
}

/// The digest of a record covers its owner and its version, which are longer than these 32 bytes, so an inner node cannot pass for a leaf.
fn parent(children: Children) -> Hash {
    first(&Sha256::digest(children.as_flattened()))
}
