//! Limits for the frames and messages of a peer.

/// Limits on the memory that one frame from a peer can take.
///
/// The protocol itself allows almost 4 GiB. The defaults suit messages of up to a few megabytes.
/// Each limit has its own error, which names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum length of a frame on the wire, without its length header. It is checked before the
    /// frame is buffered. Use at least 64 KiB, for handshakes and peers lists.
    pub frame: u32,
    /// Bytes of digest and body after decompression. Decompression stops there.
    pub decompressed: u32,
    /// Maximum nesting of arrays and maps; the message itself has depth 1. It is capped at
    /// [`Limits::MAX_DEPTH`].
    pub depth: u16,
    /// Maximum number of values in a message, counting each array element, map key and map value. A
    /// decoded value takes about 40 bytes of memory.
    pub items: u32,
}

impl Limits {
    /// The deepest nesting that any configuration allows, so that recursion over a value fits
    /// into any thread's stack.
    pub const MAX_DEPTH: u16 = 256;

    pub(crate) fn nesting(&self) -> u16 {
        self.depth.min(Self::MAX_DEPTH)
    }
}

impl Default for Limits {
    /// Frames of 16 MiB before and after decompression, 64 levels, and a million values.
    fn default() -> Self {
        Self { frame: 16 << 20, decompressed: 16 << 20, depth: 64, items: 1_000_000 }
    }
}
