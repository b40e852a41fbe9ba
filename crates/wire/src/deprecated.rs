//! Former names, which keep the programs of earlier releases compiling.

use crate::{
    Element, Elements, EncodeError, IdEncoding, Limits, Message, MessageError, MessageWriter,
    RawValue,
};

/// The former name of [`IdEncoding`].
#[deprecated(note = "renamed to `IdEncoding`")]
#[doc(hidden)]
pub type IdForm = IdEncoding;

/// The former name of [`RawValue`].
#[deprecated(note = "renamed to `RawValue`")]
#[doc(hidden)]
pub type Encoded = RawValue;

#[doc(hidden)]
impl Message {
    #[deprecated(note = "renamed to `with_nonce`")]
    pub fn distinct(&self, nonce: u64, limits: &Limits) -> Result<Self, EncodeError> {
        self.with_nonce(nonce, limits)
    }

    #[deprecated(note = "renamed to `sender_encoding`")]
    #[must_use]
    pub fn sender_form(&self) -> IdEncoding {
        self.sender_encoding()
    }

    #[deprecated(note = "renamed to `trailer`")]
    #[must_use]
    pub fn behind(&self, limits: &Limits) -> Option<Element<'_>> {
        self.trailer(limits)
    }

    #[deprecated(note = "renamed to `validate`")]
    pub fn check(&self, limits: &Limits) -> Result<(), MessageError> {
        self.validate(limits)
    }

    #[deprecated(note = "renamed to `into_validated`")]
    pub fn checked(self, limits: &Limits) -> Result<Self, MessageError> {
        self.into_validated(limits)
    }
}

#[doc(hidden)]
impl MessageWriter {
    #[deprecated(note = "renamed to `raw`")]
    pub fn encoded(&mut self, value: &RawValue) {
        self.raw(value);
    }

    #[deprecated(note = "renamed to `trailer`")]
    pub fn behind(&mut self, length: usize, write: impl FnOnce(&mut Self)) {
        self.trailer(length, write);
    }
}

#[doc(hidden)]
impl Elements<'_> {
    #[deprecated(note = "renamed to `next_raw`")]
    pub fn next_encoded(&mut self) -> Option<RawValue> {
        self.next_raw()
    }
}

#[doc(hidden)]
impl Element<'_> {
    #[deprecated(note = "renamed to `encoding`")]
    #[must_use]
    pub fn form(&self) -> Option<IdEncoding> {
        self.encoding()
    }
}
