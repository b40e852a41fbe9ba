//! Keeps one link to a member that serves, and repeats calls where that is safe.
//!
//! Only the task of a route dials. Callers wait for its result, so one that is not polled delays no other.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use rs2p_control::connection::{Connection, Dialer, Protocol};
use rs2p_control::error::Outcome;
use rs2p_control::places::Places;
use rs2p_machine::ErrorKind;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout_at};

use crate::answer::Answer;
use crate::error::CallError;
use crate::link::{Departure, Health, Link};
use crate::mutex::locked;
use crate::reach::{self, LOOK_EVERY};
use crate::request::Request;
use crate::target::Target;

/// The routes of a client on one runtime.
#[derive(Clone)]
pub(crate) struct Routes {
    pub(crate) calls: Arc<Route>,
    /// Locks and kept keys have a connection of their own, so that no renewal waits behind bulk data.
    pub(crate) holds: Arc<Route>,
}

enum Purpose {
    Calls,
    /// Locks and kept keys. `lead` is the route of the other calls, if the client has one.
    Holds {
        lead: Option<Arc<Route>>,
    },
}

pub(crate) struct Route {
    pub(crate) target: Arc<Target>,
    dialer: Dialer,
    purpose: Purpose,
    latest: Mutex<Option<Arc<Link>>>,
    /// A caller needs a link.
    is_wanted: Notify,
    /// The result of the last dial for callers.
    dialled: watch::Sender<Result<Arc<Link>, CallError>>,
    /// The tasks of both routes share it, so that a URL gets one dial at a time.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Closed with the route.
    places: Arc<Semaphore>,
    closed: Notify,
}

impl Routes {
    /// Without a dialer for locks and kept keys, one route serves both purposes.
    pub(crate) fn start(target: &Arc<Target>, (calls, holds): (Dialer, Option<Dialer>)) -> Self {
        let turn = Arc::default();
        let start = |dialer, purpose| Route::start(target.clone(), dialer, purpose, &turn);
        let Some(holds) = holds else {
            let route = start(calls, Purpose::Holds { lead: None });
            return Self { calls: route.clone(), holds: route };
        };
        let calls = start(calls, Purpose::Calls);
        Self { holds: start(holds, Purpose::Holds { lead: Some(calls.clone()) }), calls }
    }

    pub(crate) fn close(&self) {
        self.calls.close(CallError::closed());
        self.holds.close(CallError::closed());
    }
}

impl Route {
    fn start(
        target: Arc<Target>,
        dialer: Dialer,
        purpose: Purpose,
        turn: &Arc<tokio::sync::Mutex<()>>,
    ) -> Arc<Self> {
        let route = Arc::new(Self {
            target,
            dialer,
            purpose,
            latest: None.into(),
            is_wanted: Notify::new(),
            dialled: watch::Sender::new(Err(CallError::closed())),
            turn: turn.clone(),
            places: Semaphore::new(MAX_CALLS).into(),
            closed: Notify::new(),
        });
        tokio::spawn(Running(route.clone()).run());
        route
    }

    pub(crate) fn is_remote(&self) -> bool {
        !self.target.urls.is_empty()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.places.is_closed()
    }

    pub(crate) async fn ask(&self, request: Request) -> Result<Box<Answer>, CallError> {
        let mut attempts = self.attempts();
        let departure = if request.writes { Departure::Stay } else { Departure::Cancel };
        loop {
            if self.is_closed() {
                return Err(CallError::closed());
            }
            if self.current().is_none() {
                Box::pin(attempts.link()).await?;
            }
            let place =
                self.places.clone().acquire_owned().await.map_err(|_| CallError::closed())?;
            // The link can have ended during the wait for a place.
            let Some(link) = self.current() else { continue };
            match link.start(&request, departure, Some(place)).answer().await {
                Ok(answer) => return Ok(answer),
                Err(error) => Box::pin(attempts.on_failure(&link, error)).await?,
            }
        }
    }

    pub(crate) fn attempts(&self) -> Attempts<'_> {
        Attempts { route: self, deadline: Instant::now() + self.target.timeout }
    }

    /// The link for the next call. Without one, the route tries each member once.
    pub(crate) async fn link(&self) -> Result<Arc<Link>, CallError> {
        let link = self.own_link().await?;
        let lead = match &self.purpose {
            Purpose::Holds { lead: Some(lead) } if !link.is_ring => lead,
            _ => return Ok(link),
        };
        // In a dictionary, only the node with the lease of a key can write it.
        let main = lead.own_link().await?;
        if main.id == link.id {
            return Ok(link);
        }
        link.doubt();
        Ok(main)
    }

    pub(crate) fn current(&self) -> Option<Arc<Link>> {
        locked(&self.latest).clone().filter(|link| !link.health.borrow().is_over)
    }

    async fn own_link(&self) -> Result<Arc<Link>, CallError> {
        let mut dialled = self.dialled.subscribe();
        if let Some(link) = self.current() {
            return Ok(link);
        }
        if !self.is_closed() {
            self.is_wanted.notify_one();
            // The sender is part of `self`.
            let _ = dialled.changed().await;
        }
        dialled.borrow().clone()
    }

    fn close(&self, error: CallError) {
        if self.is_closed() {
            return;
        }
        // In this order, a caller that finds the route closed also finds the error.
        self.dialled.send_modify(|result| *result = Err(error.clone()));
        self.places.close();
        self.dialled.send_modify(|_| {});
        self.closed.notify_one();
        let latest = locked(&self.latest).take();
        if let Some(link) = latest {
            link.close(&error);
        }
    }

    async fn maintain(&self) {
        loop {
            if let Some(link) = self.current() {
                let mut health = link.health.subscribe();
                tokio::select! {
                    biased;
                    _ = health.wait_for(|health| health.is_over) => {}
                    () = self.replace(&link), if self.is_remote() => {}
                }
                continue;
            }
            self.is_wanted.notified().await;
            let result = self.dial().await.map(|node| self.adopt(node));
            // The callers that have come meanwhile share this result.
            self.is_wanted.notified().now_or_never();
            self.dialled.send_modify(|last| *last = result);
        }
    }

    /// Replaces a link whose member does not serve, as soon as another one does.
    async fn replace(&self, link: &Link) {
        let mut health = link.health.subscribe();
        while health.wait_for(|health| *health != Health::default()).await.is_ok() {
            let (node, now) = (self.dial().await, *health.borrow());
            // The way to a silent member may have failed, and not the member itself.
            let takes_same =
                now.is_silent || (now.is_doubted && matches!(self.purpose, Purpose::Holds { .. }));
            if let Ok(node) = node
                && node.is_ready
                && now != Health::default()
                && (node.id != link.id || takes_same)
            {
                let new = self.adopt(node);
                return self.dialled.send_modify(|last| *last = Ok(new));
            }
            link.note(|health| health.is_doubted = false);
            sleep(LOOK_EVERY / 2).await;
        }
    }

    async fn dial(&self) -> Result<Connection, CallError> {
        let Target { urls, name, places, timeout, follows_empty, first, .. } = &*self.target;
        if self.is_remote() {
            let last = locked(&self.latest).as_ref().map(|link| link.name.clone());
            let urls = reach::after(urls.clone(), &last.unwrap_or_default());
            let _turn = self.turn.lock().await;
            let node = reach::connect(&urls, &self.dialer, first, *timeout, Protocol::Calls).await;
            return node.map_err(CallError::of_dial);
        }
        let known = name.get().map(String::as_str);
        let places = places.clone().unwrap_or_else(|| Places::of_node(known));
        let node = Connection::open_with(&places, known, *timeout, Protocol::Calls).await;
        let mut node = node.and_then(|node| first.admit(node)).map_err(CallError::of_dial)?;
        name.get_or_init(|| node.node.clone());
        let is_new = locked(&self.target.latest).as_ref().is_some_and(|id| *id != node.id);
        if is_new && node.is_ready && !follows_empty {
            require_peer(&mut node).await.map_err(CallError::of_dial)?;
        }
        Ok(node)
    }

    fn adopt(&self, node: Connection) -> Arc<Link> {
        self.target.stay_with(&node.affiliation);
        *locked(&self.target.latest) = Some(node.id.clone());
        let link = Link::spawn(node, self.target.clone());
        let former = locked(&self.latest).replace(link.clone());
        if let Some(former) = former {
            let text = format!("the node {} does not serve", former.name);
            former.retire(&CallError::new(ErrorKind::Unreachable, text));
        }
        // Another thread can have closed the route during the dial.
        if self.is_closed() {
            link.close(&CallError::closed());
        }
        link
    }
}

/// The task of a route. The route closes with it, also when its runtime ends.
struct Running(Arc<Route>);

impl Running {
    async fn run(self) {
        tokio::select! {
            biased;
            () = self.0.closed.notified() => {}
            () = self.0.maintain() => {}
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.close(CallError::stopped());
    }
}

/// The search of one call for a member that takes it.
pub(crate) struct Attempts<'a> {
    pub(crate) route: &'a Route,
    pub(crate) deadline: Instant,
}

impl Attempts<'_> {
    pub(crate) async fn link(&mut self) -> Result<Arc<Link>, CallError> {
        let mut failure = CallError::new(ErrorKind::Unresponsive, "no member has answered in time");
        loop {
            match timeout_at(self.deadline, self.route.link()).await {
                Ok(Ok(link)) => return Ok(link),
                Ok(Err(error)) => failure = error,
                Err(_) => return Err(failure),
            }
            self.pause(failure.clone()).await?;
        }
    }

    /// Returns the error, unless the call is to be repeated.
    pub(crate) async fn on_failure(
        &mut self,
        link: &Link,
        error: CallError,
    ) -> Result<(), CallError> {
        if error.outcome != Outcome::Refused && error.kind() != ErrorKind::Full {
            link.doubt();
        }
        if error.kind() == ErrorKind::Full {
            return Err(error);
        }
        self.pause(error).await
    }

    async fn pause(&self, error: CallError) -> Result<(), CallError> {
        if !error.is_transient()
            || self.route.is_closed()
            || !self.route.is_remote()
            || Instant::now() + PAUSE >= self.deadline
        {
            return Err(error);
        }
        sleep(PAUSE).await;
        Ok(())
    }
}

/// A new node that is ready without a peer would report the keys of the earlier one as absent.
async fn require_peer(node: &mut Connection) -> Result<(), rs2p_control::error::Error> {
    node.request(r#"{"call":0,"words":["peers"]}"#.to_owned()).await?;
    while let Some(output) = node.next().await? {
        if output.get("peers").is_some_and(|peers| peers.get(0).is_some()) {
            return Ok(());
        }
        if !output.is_event() {
            break;
        }
    }
    Err(node.ended().map_text(|it| format!("{it}, and another one without its data has its name")))
}

/// Between two attempts of a call.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// Further calls wait in the client, which leaves the node room for other clients.
const MAX_CALLS: usize = 512;
