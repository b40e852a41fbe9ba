//! Keeps one link to a member that serves, and repeats calls where that is safe.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rs2p_control::connection::{Connection, Dialer, Protocol};
use rs2p_control::error::Outcome;
use rs2p_control::places::Places;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout_at};

use crate::answer::Answer;
use crate::error::{Error, ErrorKind};
use crate::link::{Health, Link};
use crate::mutex::locked;
use crate::reach::{self, LOOK_EVERY};
use crate::request::Request;
use crate::target::Target;

pub(crate) enum Purpose {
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
    /// Held during a dial. The calls that have waited share its failure.
    dialling: tokio::sync::Mutex<Option<(Instant, Error)>>,
    /// Closed with the route.
    places: Arc<Semaphore>,
}

impl Route {
    pub(crate) fn new(target: Arc<Target>, dialer: Dialer, purpose: Purpose) -> Arc<Self> {
        let places = Semaphore::new(MAX_CALLS).into();
        Arc::new(Self {
            target,
            dialer,
            purpose,
            latest: None.into(),
            dialling: None.into(),
            places,
        })
    }

    pub(crate) fn is_remote(&self) -> bool {
        !self.target.urls.is_empty()
    }

    pub(crate) async fn ask(self: &Arc<Self>, request: Request) -> Result<Box<Answer>, Error> {
        let mut attempts = self.attempts();
        loop {
            let place = self.places.clone().acquire_owned().await.map_err(|_| Error::closed())?;
            let link = match self.current() {
                Some(link) => link,
                None => Box::pin(attempts.link()).await?,
            };
            match link.ask(&request, place).await {
                Ok(answer) => {
                    if let Some(warning) = &answer.warning {
                        tracing::warn!("{warning}");
                    }
                    return Ok(answer);
                }
                Err(error) => Box::pin(attempts.on_failure(&link, error)).await?,
            }
        }
    }

    pub(crate) fn attempts(self: &Arc<Self>) -> Attempts<'_> {
        Attempts { route: self, deadline: Instant::now() + self.target.timeout }
    }

    /// The link for the next call. Without one, it tries each member once.
    pub(crate) async fn link(self: &Arc<Self>) -> Result<Arc<Link>, Error> {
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

    pub(crate) fn close(&self) {
        self.places.close();
        if let Some(link) = locked(&self.latest).take() {
            link.close(&Error::closed());
        }
    }

    pub(crate) fn current(&self) -> Option<Arc<Link>> {
        locked(&self.latest).clone().filter(|link| !link.health.borrow().is_over)
    }

    async fn own_link(self: &Arc<Self>) -> Result<Arc<Link>, Error> {
        let asked = Instant::now();
        let mut failure = self.dialling.lock().await;
        match (self.current(), &*failure) {
            _ if self.places.is_closed() => return Err(Error::closed()),
            (Some(link), _) => return Ok(link),
            (None, Some((time, error))) if *time > asked => return Err(error.clone()),
            _ => {}
        }
        let node = self.dial().await;
        Ok(self.adopt(node.inspect_err(|error| *failure = Some((Instant::now(), error.clone())))?))
    }

    async fn dial(&self) -> Result<Connection, Error> {
        let Target { urls, name, places, timeout, follows_empty, first, .. } = &*self.target;
        let latest = locked(&self.latest).clone();
        if self.is_remote() {
            let urls = reach::after(urls.clone(), latest.as_ref().map_or("", |link| &link.name));
            let node = reach::connect(&urls, &self.dialer, first, *timeout, Protocol::Calls).await;
            return node.map_err(Error::of_dial);
        }
        let known = name.get().map(String::as_str);
        let places = places.clone().unwrap_or_else(|| Places::of_node(known));
        let node = Connection::open_with(&places, known, *timeout, Protocol::Calls).await;
        let mut node = node.and_then(|node| first.admit(node)).map_err(Error::of_dial)?;
        name.get_or_init(|| node.node.clone());
        if !follows_empty && node.is_ready && latest.is_some_and(|link| link.id != node.id) {
            require_peer(&mut node).await.map_err(Error::of_dial)?;
        }
        Ok(node)
    }

    fn adopt(self: &Arc<Self>, node: Connection) -> Arc<Link> {
        self.target.stay_with(&node.affiliation);
        let link = Link::start(node, self.target.clone());
        let former = locked(&self.latest).replace(link.clone());
        if let Some(former) = former {
            let text = format!("the node {} does not serve", former.name);
            former.retire(&Error::new(ErrorKind::Unreachable, text));
        }
        if self.places.is_closed() {
            self.close();
        } else if self.is_remote() {
            tokio::spawn(self.clone().supervise(link.clone()));
        }
        link
    }

    /// Replaces a link whose member does not serve, as soon as another one does.
    async fn supervise(self: Arc<Self>, link: Arc<Link>) {
        let (mut health, mut end) = (link.health.subscribe(), link.health.subscribe());
        let replace = async {
            while health.wait_for(|it| *it != Health::default()).await.is_ok() {
                let (node, now) = (self.dial().await, *health.borrow());
                // The way to a silent member may have failed, and not the member itself.
                let takes_same = now.is_silent
                    || (now.is_doubted && matches!(self.purpose, Purpose::Holds { .. }));
                if let Ok(node) = node
                    && node.is_ready
                    && now != Health::default()
                    && (node.id != link.id || takes_same)
                {
                    return drop(self.adopt(node));
                }
                link.note(|health| health.is_doubted = false);
                sleep(LOOK_EVERY / 2).await;
            }
        };
        tokio::select! {
            biased;
            _ = end.wait_for(|health| health.is_over) => {}
            () = replace => {}
        }
    }
}

/// The search of one call for a member that takes it.
pub(crate) struct Attempts<'a> {
    route: &'a Arc<Route>,
    pub(crate) deadline: Instant,
}

impl Attempts<'_> {
    pub(crate) async fn link(&mut self) -> Result<Arc<Link>, Error> {
        let mut failure = Error::new(ErrorKind::Unresponsive, "no member has answered in time");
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
    pub(crate) async fn on_failure(&mut self, link: &Link, error: Error) -> Result<(), Error> {
        if error.outcome != Outcome::Refused && error.kind() != ErrorKind::Full {
            link.doubt();
        }
        if error.kind() == ErrorKind::Full {
            return Err(error);
        }
        self.pause(error).await
    }

    async fn pause(&self, error: Error) -> Result<(), Error> {
        if !error.is_transient()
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
