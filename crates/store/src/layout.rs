//! The layout of entries in the database's tables.
//!
//! redb rounds a large entry up to a power of two and leaves pages of small ones partly empty. The
//! store therefore gives it only pieces that fill one page. The entries of a range of keys lie
//! without gaps in a *bucket* of 3 to 12 pieces at most, depending on their size, and an index
//! leads to it. A value that is longer than a piece has pieces of its own. Any free page fits any
//! piece. The cost is that an access reads a whole bucket.

pub(crate) mod bucket;
pub(crate) mod pages;

/// Receives a key and its value.
pub(crate) type Visitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), redb::Error> + 'a;

/// A store at one moment.
pub(crate) trait Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, redb::Error>;

    fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, redb::Error>;

    fn meta_names(&self) -> Result<Vec<String>, redb::Error>;

    fn len(&self) -> Result<u64, redb::Error>;

    /// Visits the entries whose keys begin with `prefix`, in order, and ends at the first error.
    fn visit(&self, prefix: &[u8], visit: &mut Visitor<'_>) -> Result<(), redb::Error>;

    /// How many bytes of the file the entries occupy, without the index, if that is known.
    fn occupied(&self) -> Result<Option<u64>, redb::Error>;
}
