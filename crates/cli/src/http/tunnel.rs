//! `/v1/control`: the protocol of the control socket on an upgraded connection.
//!
//! The [client](super::client) thus prints, fails and times out by URL as it does on the node's machine.
//! A connection takes `records`, and then one command, so it never has more than one answer in memory.

mod metered;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Extension, Request, State};
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, UPGRADE};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use hyper_util::rt::TokioIo;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;

use super::caller::Caller;
use super::guard::{Access, READ_ONLY};
use super::limit::Limit;
use super::reply::Problem;
use super::{Api, Routes};
use crate::config::descriptors;
use crate::config::url::{BY_URL, local_only};
use crate::model::error::ErrorKind;
use crate::model::names::{BACKUP_STREAM, RECORDS, WATCH};
use crate::model::words;
use crate::serve::server::read_lines;
use crate::serve::{Seat, serve_process};
use crate::term::input::{Input, Inputs, Typed};
use metered::Metered;

pub(super) const PATH: &str = "/v1/control";

/// The value of the header `Upgrade`.
pub(super) const PROTOCOL: &str = "rs2p-control";

pub(super) fn routes() -> Routes {
    let places = Arc::new(Semaphore::new(MAX_TUNNELS));
    let open = |State(api): State<Api>, Extension(caller), request: Request| async move {
        open(api, caller, places, request)
    };
    vec![(PATH, get(open))]
}

fn open(api: Api, caller: Caller, places: Arc<Semaphore>, request: Request) -> Response {
    let upgrade = [(CONNECTION, "upgrade"), (UPGRADE, PROTOCOL)];
    if request.headers().get(UPGRADE).is_none_or(|it| it != PROTOCOL) {
        let text = format!("this path needs `Upgrade: {PROTOCOL}`, which a proxy has to pass on");
        let problem = Problem::new(StatusCode::UPGRADE_REQUIRED, ErrorKind::Usage, text);
        return (upgrade, problem).into_response();
    }
    let descriptor = match descriptors::admit_client() {
        Ok(descriptor) => descriptor,
        Err(error) => return Limit::CONNECTIONS.refuse(error.text).into_response(),
    };
    let Ok(place) = places.try_acquire_owned() else {
        let text = format!("the node already runs {MAX_TUNNELS} commands by URL: try again later");
        return Limit::CONNECTIONS.refuse(text).into_response();
    };
    let revoked = caller.revoked();
    tokio::spawn(async move {
        let Ok(stream) = hyper::upgrade::on(request).await else { return };
        let (seat, _descriptor) = (Seat::new(place), descriptor);
        let (reader, writer) =
            tokio::io::split(Metered::new(TokioIo::new(stream), api.clone(), seat.clone()));
        let (queue, admitted) = mpsc::channel(1);
        let mut lines = read_lines(reader, None);
        let pass_on = async {
            let line = admit(&mut lines, &queue, caller).await;
            // A node that stops waits for a command, as for a request.
            let _running = (line == Some(Line::Command)).then(|| api.begin_request());
            if line == Some(Line::Watch) {
                // Changes follow until the client ends.
                lines.recv().await;
            }
            let _ = queue.send(Input::End.into()).await;
            std::future::pending().await
        };
        tokio::select! {
            () = serve_process(api.host.clone(), seat, Inputs::new(admitted), writer) => {}
            () = pass_on => {}
            () = revoked => {}
        }
    });
    (StatusCode::SWITCHING_PROTOCOLS, upgrade).into_response()
}

/// What a line of a client is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Line {
    Records,
    Watch,
    Command,
}

/// Passes on lines up to the command, or the reason against one. Returns the last, if it was admitted.
async fn admit(lines: &mut Inputs, queue: &mpsc::Sender<Typed>, caller: Caller) -> Option<Line> {
    let mut is_first = true;
    loop {
        let mut typed = timeout(LONGEST_LINE, lines.recv()).await.ok()?;
        let mut line = None;
        if let Input::Line(text) = &typed.input {
            // The file may have changed since the upgrade.
            let access = caller.access();
            let mut refusal = None;
            line = match words::of_line(text, false, &[]).as_deref() {
                Ok([name, ..]) if name == RECORDS && is_first => Some(Line::Records),
                // Without a prefix, it would send all events.
                Ok([name, prefix @ ..]) if name == WATCH => prefix.first().map(|_| Line::Watch),
                Ok([name, ..]) if name == "help" => Some(Line::Command),
                Ok([name, ..]) => match BY_URL.iter().find(|it| it.1 == name) {
                    Some((.., false)) if access < Access::Write => {
                        Limit::READ_ONLY.count();
                        refusal = Some(READ_ONLY.to_owned());
                        None
                    }
                    Some((_, BACKUP_STREAM, _)) if access < Access::Backup => {
                        refusal = Some(NO_BACKUP.to_owned());
                        None
                    }
                    Some((_, BACKUP_STREAM, _)) => {
                        tracing::warn!(
                            "{} downloads a backup, which contains this node's secret identity",
                            caller.describe()
                        );
                        Some(Line::Command)
                    }
                    found => found.map(|_| Line::Command),
                },
                _ => None,
            };
            if line.is_none() {
                typed.input = Input::Wrong(refusal.unwrap_or_else(local_only));
            }
        }
        queue.send(typed).await.ok()?;
        if line != Some(Line::Records) {
            return line;
        }
        is_first = false;
    }
}

const NO_BACKUP: &str = "this token is marked no-backup: use another one, or `rs2p export`";

/// Connections at the same time, as on the control socket.
const MAX_TUNNELS: usize = 256;

/// How long a line may take to arrive. It can contain a value of 16 MiB.
const LONGEST_LINE: Duration = Duration::from_secs(300);
