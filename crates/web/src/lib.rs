//! Nodes of rs2p in a browser.
//!
//! A page shares a dictionary with nodes on other machines. It connects to one of them over WebSocket: to
//! `rs2p sync --websocket HOST:PORT`, or to a program that listens with `WebSocket`. The node in the page is a
//! full member of the network: it has an identity of its own, keeps all keys, and writes while it is offline.
//!
//! ```js
//! import init, { Dictionary } from "./rs2p_web.js";
//!
//! await init();
//! const dictionary = new Dictionary("ws://127.0.0.1:8080", { key: "64 hexadecimal digits" });
//! dictionary.onupdate = (key, value) => console.log(key, value);
//! dictionary.set("colour", "green");
//! ```
//!
//! `cargo xtask web` builds the module. In Rust, [`Client`] runs any protocol wherever there are byte streams,
//! but no sockets.

mod channel;
mod client;
#[cfg(target_family = "wasm")]
mod dictionary;
#[cfg(any(target_family = "wasm", test))]
mod timestamp;
#[cfg(target_family = "wasm")]
mod values;

pub use client::{Action, Client};
