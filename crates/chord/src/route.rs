//! Requests: how they reach the owner of a point, and how its reply returns.

mod calls;
mod change;
mod fingers;
mod hop;
mod locator;
mod lock;
mod message;
mod seen;
mod watch;
mod window;

pub(crate) use calls::{Caller, Calls, Completed, HELD_TIMEOUT};
pub(crate) use fingers::Fingers;
pub(crate) use hop::{NextHop, forward, next_hop, send_reply};
pub(crate) use locator::Locator;
pub(crate) use lock::{LockAnswer, LockStep, Ticket};
pub(crate) use message::{Answer, Change, Item, Op, Order, REPLY, REQUEST, Reply, Request, Route};
pub(crate) use watch::{Changes, Cursor, Entry, Page, Poll};
pub(crate) use window::Window;
