//! Former names, which keep the programs of earlier releases compiling.

use rs2p_wire::IdEncoding;

use crate::init::MeshInit;
use crate::machine::Mesh;

/// The former name of [`MeshInit`].
#[deprecated(note = "renamed to `MeshInit`")]
#[doc(hidden)]
pub type Birth = MeshInit;

#[doc(hidden)]
impl Mesh {
    #[deprecated(note = "renamed to `broadcast_encoding`")]
    #[must_use]
    pub fn broadcast_form(&self) -> IdEncoding {
        self.broadcast_encoding()
    }
}
