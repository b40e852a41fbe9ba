//! Refreshes the buckets of the routing table, and the node's own neighbourhood.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt as _;
use rs2p_base::{RequestId, Time};
use rs2p_kad::Key;

use crate::codec::packet::Contact;
use crate::dht::calls::Searcher;
use crate::dht::context::Context;
use crate::dht::search::{Response, Search, Wants};

/// Looks up random keys, one bucket after the other, and the node's own id.
#[derive(Debug, Default)]
pub(crate) struct Refresh {
    places: VecDeque<Place>,
    running: Option<(RequestId, Box<Search>)>,
    next: Option<Time>,
    /// When the own neighbourhood is due.
    neighbours: Option<Time>,
    /// The neighbours when they were last due.
    known: Vec<Key>,
}

#[derive(Clone, Copy, Debug)]
enum Place {
    Bucket(u32),
    Neighbours,
}

impl Refresh {
    /// Refreshes all buckets up to that of the nearest known node.
    pub(crate) fn start(&mut self, cx: &mut Context) {
        // Nodes that join at the same time need the first lookups to find each other.
        let is_wanted = |bucket: &u32| self.next.is_none() || !is_explored(cx, *bucket);
        self.places =
            (0..cx.table.buckets().len() as u32).filter(is_wanted).map(Place::Bucket).collect();
        self.next = Some(cx.now + CHECK);
        let soon = SECOND_LOOK.mul_f64(cx.rng.random_range(0.3..1.0));
        self.neighbours = Some(cx.now + soon);
        self.start_next(cx);
    }

    /// The node rejoins, which refreshes the table anyway.
    pub(crate) fn postpone(&mut self, now: Time) {
        for due in [&mut self.next, &mut self.neighbours].into_iter().flatten() {
            *due = (*due).max(now + SECOND_LOOK);
        }
    }

    pub(crate) fn on_response(
        &mut self,
        cx: &mut Context,
        request: RequestId,
        node: &Contact,
        response: Response<'_>,
    ) {
        if let Some((_, search)) = self.running.as_mut().filter(|(id, _)| *id == request) {
            search.on_response(cx, node, response);
            self.advance(cx);
        }
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context) {
        if self.neighbours.is_some_and(|at| at <= cx.now) {
            self.neighbours = Some(cx.now + CHECK);
            let neighbours = cx.table.closest(&cx.id).take(cx.config.lookup.k.get());
            let before =
                std::mem::replace(&mut self.known, neighbours.map(|node| node.id).collect());
            if before != self.known || !is_explored(cx, <Key>::BITS) {
                self.places.push_front(Place::Neighbours);
                self.start_next(cx);
            }
        }
        if self.next.is_some_and(|at| at <= cx.now) {
            let stale = cx.table.stale(cx.table_time(), cx.config.refresh);
            self.places =
                stale.filter(|bucket| !is_explored(cx, *bucket)).map(Place::Bucket).collect();
            self.next = Some(cx.now + CHECK);
            self.start_next(cx);
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Time> {
        self.next.into_iter().chain(self.neighbours).min()
    }

    /// The number of lookups in progress.
    pub(crate) fn len(&self) -> usize {
        usize::from(self.running.is_some())
    }

    fn start_next(&mut self, cx: &mut Context) {
        if self.running.is_some() {
            return;
        }
        let key = match self.places.pop_front() {
            Some(Place::Neighbours) => Some(cx.id),
            Some(Place::Bucket(bucket)) => {
                cx.table.touch(cx.table_time(), bucket);
                cx.id.random_in_bucket(bucket, &mut cx.rng)
            }
            None => None,
        };
        let Some(key) = key else { return };
        let request = cx.next_request();
        let search = Search::new(cx, (Searcher::Refresh, request), key, Wants::Nodes);
        self.running = Some((request, Box::new(search)));
        self.advance(cx);
    }

    fn advance(&mut self, cx: &mut Context) {
        let Some((_, search)) = &mut self.running else { return };
        search.step(cx);
        if search.is_done() {
            self.running = None;
            self.start_next(cx);
        }
    }
}

/// Whether a recent lookup of the neighbours has found all nodes of a bucket.
fn is_explored(cx: &Context, bucket: u32) -> bool {
    cx.explored.is_some_and(|at| cx.now.since(at) < cx.config.refresh)
        && cx.depth().is_none_or(|depth| bucket > depth)
}

/// The interval between checks for stale buckets.
const CHECK: Duration = Duration::from_secs(900);

/// How long after a join, at most, the own neighbourhood is looked up once more: nodes that joined
/// at the same time do not know each other.
const SECOND_LOOK: Duration = Duration::from_secs(90);
