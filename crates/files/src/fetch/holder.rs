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
    /// Ticks that the holder has owed an answer without sending one.
    silent: u64,
    /// The fetch that has requested last.
    last: Option<RequestId>,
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

    pub(super) fn new(is_alone: bool) -> Self {
        Self { window: Window::new(is_alone), requests: VecDeque::new(), silent: 0, last: None }
    }

    pub(super) const fn last(&self) -> Option<RequestId> {
        self.last
    }

    pub(super) fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    /// The greatest length of the next request, if there is room for one.
    pub(super) fn room(&self) -> Option<usize> {
        self.window.room().filter(|_| self.requests.len() < MAX_REQUESTS)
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
        self.silent = 0;
        self.window.on_answer(network_time, request.want.length, now.since(request.sent));
        Some(request)
    }

    /// Returns whether the holder still counts as alive.
    pub(super) fn on_tick(&mut self) -> bool {
        self.requests.iter_mut().for_each(|request| request.age += 1);
        self.silent += u64::from(!self.is_idle());
        self.silent < Self::MAX_SILENCE
            && self.requests.front().is_none_or(|it| it.age < Self::MAX_AGE)
    }
}
