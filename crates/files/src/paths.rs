//! Lists of paths that stay short.

/// A number of paths within a share, and the first 20 of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Paths {
    /// How many there are.
    pub count: u64,
    /// The first ones. They can contain control characters.
    pub first: Vec<String>,
}

impl Paths {
    pub(crate) const NAMED: usize = 20;
    /// Longer paths are cut.
    pub(crate) const LONGEST: usize = 512;

    pub(crate) fn add(&mut self, path: &[u8]) {
        self.count = self.count.saturating_add(1);
        if self.first.len() < Self::NAMED {
            let path = String::from_utf8_lossy(path);
            self.first.push(path[..path.floor_char_boundary(Self::LONGEST)].to_owned());
        }
    }
}
