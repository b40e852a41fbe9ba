//! The program as its users run it: built, in a directory of its own, over its pipes.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on fails")]

mod bootstrap;
#[cfg(all(unix, feature = "http"))]
mod calls;
mod chat;
mod chord;
mod commands;
#[cfg(target_os = "linux")]
mod container;
mod control;
#[cfg(all(unix, feature = "http"))]
mod demo;
mod entries;
mod files;
mod files_faults;
mod first_contact;
#[cfg(target_os = "linux")]
mod fleet;
mod health;
#[cfg(feature = "http")]
mod http;
mod inspect;
mod kad;
mod key_files;
mod limits;
#[cfg(unix)]
mod lock;
#[cfg(target_os = "linux")]
mod manual;
#[cfg(all(unix, feature = "http"))]
mod members;
mod network;
mod node;
mod options;
mod other_builds;
#[cfg(target_os = "linux")]
mod other_users;
mod pages;
#[cfg(target_os = "linux")]
mod port_forwarding;
#[cfg(unix)]
mod revocations;
#[cfg(all(unix, feature = "http"))]
mod ring_setup;
#[cfg(all(target_os = "linux", feature = "http"))]
mod small_machine;
mod start_and_end;
#[cfg(target_os = "linux")]
mod stores;
mod sync;
#[cfg(unix)]
mod terminal;
#[cfg(all(unix, feature = "http"))]
mod unattended;
#[cfg(all(unix, feature = "http"))]
mod upgrade;
#[cfg(feature = "http")]
mod url;
mod versions;
mod watch;
#[cfg(all(unix, feature = "http"))]
mod ways;
