//! The unanswered requests to one holder, of all fetches.

use std::collections::VecDeque;
use std::time::Duration;

use rs2p_base::{RequestId, Time};

use super::window::Window;
use crate::context::ticks;
use crate::message::{MAX_REQUESTS, Want};

pub(super) struct Holder {
    window: Window,
    requests: VecDeque<Request>,
    /// Earlier requests that this node has given up. The holder has dropped them, or their answers are on the way.
    abandoned: VecDeque<Request>,
    /// Ticks that the holder has owed an answer without sending one.
    silent: u64,
    /// The fetch that has requested last.
    last: Option<RequestId>,
    /// Whether it gets one request at a time, until it answers one. If its line has stalled, the parts go to
    /// other holders, and each byte that is requested from it arrives twice.
    is_probed: bool,
    /// Whether it has answered after this node had given up. The usual time limits could waste each of its answers.
    is_slow: bool,
}

pub(super) struct Request {
    pub(super) fetch: RequestId,
    pub(super) want: Want,
    sent: Time,
    age: u64,
}

impl Holder {
    const MAX_SILENCE: u64 = ticks(Duration::from_secs(10));
    const MAX_AGE: u64 = ticks(Duration::from_secs(30));
    /// Replaces both for a slow holder. Others can still take over its parts before the default `idle_timeout`.
    const MAX_SLOW_AGE: u64 = ticks(Duration::from_secs(45));

    pub(super) fn new(is_alone: bool, is_probed: bool) -> Self {
        Self {
            window: Window::new(is_alone),
            requests: VecDeque::new(),
            abandoned: VecDeque::new(),
            silent: 0,
            last: None,
            is_probed,
            is_slow: false,
        }
    }

    pub(super) const fn last(&self) -> Option<RequestId> {
        self.last
    }

    pub(super) fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    /// The greatest length of the next request, if there is room for one.
    pub(super) fn room(&self) -> Option<usize> {
        let limit = if self.is_probed { 1 } else { MAX_REQUESTS };
        if self.requests.len() < limit { self.window.room() } else { None }
    }

    pub(super) fn on_request(&mut self, now: Time, fetch: RequestId, want: Want) {
        self.window.on_request(want.length);
        self.requests.push_back(Request { fetch, want, sent: now, age: 0 });
        self.last = Some(fetch);
    }

    /// The request that an answer belongs to. `None` if it is not the next one: this node has given up on it.
    pub(super) fn on_answer(
        &mut self,
        now: Time,
        network_time: Time,
        number: u64,
    ) -> Option<Request> {
        let request = self.requests.pop_front_if(|it| it.want.number == number)?;
        // Answers have the order of their requests.
        self.abandoned.clear();
        self.silent = 0;
        self.is_probed = false;
        self.window.on_answer(network_time, request.want.length, now.since(request.sent));
        Some(request)
    }

    /// The abandoned request that an answer belongs to. `None` if it is from an earlier connection or run of this node.
    pub(super) fn on_late_answer(&mut self, number: u64) -> Option<Request> {
        let index = self.abandoned.iter().position(|request| request.want.number == number)?;
        self.is_slow = true;
        self.abandoned.remove(index)
    }

    /// Returns whether the holder is within its time limits.
    pub(super) fn on_tick(&mut self) -> bool {
        self.requests.iter_mut().for_each(|request| request.age += 1);
        self.silent += u64::from(!self.is_idle());
        let age = self.requests.front().map_or(0, |request| request.age);
        if self.is_slow {
            age < Self::MAX_SLOW_AGE
        } else {
            self.silent < Self::MAX_SILENCE && age < Self::MAX_AGE
        }
    }

    /// Stops waiting for the unanswered requests.
    pub(super) fn give_up(&mut self) {
        self.abandoned.append(&mut self.requests);
        self.abandoned.truncate(MAX_REQUESTS);
        self.window.reset();
        self.silent = 0;
        self.is_probed = true;
    }
}
