//! The README's examples are doc tests.

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
pub struct Readme;
