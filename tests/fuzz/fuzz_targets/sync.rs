//! A replicated dictionary, its user and its peers.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| rs2p_fuzz::sync(input));
