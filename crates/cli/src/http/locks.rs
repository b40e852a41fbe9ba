//! `/v1/locks`: locks that their clients renew.

use axum::extract::{Extension, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::Response;
use axum::routing::get;

use super::caller::Caller;
use super::query::{self, Query, missing};
use super::reply::{self, Problem};
use super::{Api, Routes};
use crate::model::command::{Command, LockStep};
use crate::model::values::{lock_token, lock_wait};

pub(super) fn routes() -> Routes {
    vec![("/v1/locks/{*key}", get(on_lock).post(on_lock).put(on_lock).delete(on_lock))]
}

async fn on_lock(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    method: Method,
    uri: Uri,
) -> Response {
    let token = || {
        Query::parse(&uri, &["token"])?.value("token", lock_token)?.ok_or_else(|| missing("token"))
    };
    let handler = async {
        let key = query::key(&uri, "/v1/locks/")?;
        let step = match method {
            Method::POST => {
                let query = Query::parse(&uri, &["lease", "wait"])?;
                let lease = query.value("lease", str::parse)?.ok_or_else(|| missing("lease"))?;
                LockStep::Acquire(lease, query.value("wait", lock_wait)?.unwrap_or_default())
            }
            Method::PUT => LockStep::Renew(token()?),
            Method::DELETE => LockStep::Release(token()?),
            _ => Query::parse(&uri, &[]).map(|_| LockStep::Holder)?,
        };
        let waits = matches!(step, LockStep::Acquire(_, wait) if !wait.is_zero());
        let reply = tokio::select! {
            // First, so that a lock that is granted in this moment is released with its request.
            biased;
            // Nobody would release the lock.
            () = caller.left(), if waits => {
                return Err(Problem::usage("keep the connection open while you wait for a lock"));
            }
            reply = api.execute(Command::Lock(key, step)) => reply?,
        };
        Ok(reply::json(StatusCode::OK, &reply.finish().await?))
    };
    api.on_dictionary(handler).await
}
