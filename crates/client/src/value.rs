//! The types that can be stored as they are.

use bytes::Bytes;
use rmpv::Value;

/// All that is `Into<Value>`, and also `&String` and [`Bytes`]. The compiler infers `Kind`.
pub trait IntoValue<Kind> {
    /// The value to store.
    fn into_value(self) -> Value;
}

impl<T: Into<Value>> IntoValue<Value> for T {
    fn into_value(self) -> Value {
        self.into()
    }
}

impl IntoValue<String> for &String {
    fn into_value(self) -> Value {
        self.as_str().into()
    }
}

impl IntoValue<Bytes> for Bytes {
    fn into_value(self) -> Value {
        Value::Binary(self.into())
    }
}

impl IntoValue<Bytes> for &Bytes {
    fn into_value(self) -> Value {
        Value::Binary(self.to_vec())
    }
}
