//! `/v1/kv`: the commands `get`, `set`, `del`, `set_if` and `ls_page`.

mod precondition;
mod value;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::ETAG;
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use serde_json::Value as Json;

use super::query::{self, Query};
use super::reply::{self, Problem};
use super::{Api, Routes};
use crate::dictionary::{Condition, LS_PAGE, SET_IF, etag};
use crate::key;
use crate::session::{CommandError, ErrorKind};
use crate::settings::{Lease, expiry};

pub(super) fn routes() -> Routes {
    vec![("/v1/kv", get(list)), ("/v1/kv/{*key}", get(on_key).put(on_key).delete(on_key))]
}

async fn on_key(State(api): State<Api>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let handler = async {
        let key = query::decode(head.uri.path().strip_prefix("/v1/kv/").unwrap_or_default())?;
        match head.method.as_str() {
            "PUT" => put(&api, &key, &head, body).await,
            "DELETE" => {
                let options = options(&Query::parse(&head.uri, &["force"])?)?;
                write(&api, &key, &head, &Json::Null, options).await
            }
            _ => read(&api, &key, &head).await,
        }
    };
    api.on_dictionary(handler).await
}

async fn read(api: &Api, key: &[u8], head: &Parts) -> Result<Response, Problem> {
    Query::parse(&head.uri, &[])?;
    let condition = precondition::parse(&head.headers)?;
    let output = api.run("get", &[key::to_hex(key)]).await?;
    let Some(value) = output.get("value").filter(|value| !value.is_null()) else {
        let text = format!("there is no key {}", key::to_word(key));
        return Err(CommandError::new(ErrorKind::NotFound, text).into());
    };
    let tag = etag(value);
    let response = match condition.filter(|word| !Condition(word).holds_for_tag(Some(&tag))) {
        None => value::encode(value, &head.headers),
        Some(word) if word.starts_with('!') => StatusCode::NOT_MODIFIED.into_response(),
        Some(_) => return Err(precondition::failed("the key has another value", tag.into())),
    };
    Ok(with_etag(response, &tag))
}

async fn put(api: &Api, key: &[u8], head: &Parts, body: Body) -> Result<Response, Problem> {
    let options = options(&Query::parse(&head.uri, &["expire", "lease", "force"])?)?;
    let (bytes, _reservation) = api.bodies().read(body).await?;
    write(api, key, head, &value::decode(bytes, &head.headers)?, options).await
}

/// Sets a key, or deletes it if the value is null.
async fn write(
    api: &Api,
    key: &[u8],
    head: &Parts,
    value: &Json,
    options: Vec<String>,
) -> Result<Response, Problem> {
    let (key, word) = (key::to_hex(key), format!("json:{value}"));
    let (name, mut words) = match precondition::parse(&head.headers)? {
        Some(condition) => (SET_IF, vec![key, condition, word]),
        None if value.is_null() => ("del", vec![key]),
        None => ("set", vec![key, word]),
    };
    words.extend(options);
    let output = api.run(name, &words).await?;
    // Only a condition that does not hold is an answer with an error.
    if let Some(text) = output.get("error").and_then(Json::as_str) {
        return Err(precondition::failed(text, output.get("etag").cloned().unwrap_or_default()));
    }
    let response = reply::json(StatusCode::OK, &output);
    Ok(if value.is_null() { response } else { with_etag(response, &etag(value)) })
}

/// The parameters of a write as words of its command.
fn options(query: &Query) -> Result<Vec<String>, Problem> {
    let mut words = Vec::new();
    if let Some(lease) = query.text("lease")? {
        lease.parse::<Lease>().map_err(|reason| Problem::usage(format!("lease: {reason}")))?;
        words.push(lease.to_owned());
    }
    if let Some(time) = query.text("expire")? {
        expiry(time).map_err(|reason| Problem::usage(format!("expire: {reason}")))?;
        words.push(format!("--expire={time}"));
    }
    words.extend(query.switch("force")?.then(|| "--force".to_owned()));
    Ok(words)
}

fn with_etag(response: Response, tag: &str) -> Response {
    ([(ETAG, format!("\"{tag}\""))], response).into_response()
}

async fn list(State(api): State<Api>, uri: Uri) -> Response {
    let handler = async {
        let query = Query::parse(&uri, &["prefix", "limit", "after"])?;
        let prefix = key::to_hex(query.bytes("prefix").unwrap_or_default());
        let mut words = vec![prefix, query.text("limit")?.unwrap_or(PAGE).to_owned()];
        words.extend(query.text("after")?.map(str::to_owned));
        let output = api.run(LS_PAGE, &words).await?;
        Ok(match output.get("incomplete").cloned() {
            Some(gap) => reply::json(StatusCode::SERVICE_UNAVAILABLE, &output.field("error", gap)),
            None => reply::json(StatusCode::OK, &output),
        })
    };
    api.on_dictionary(handler).await
}

/// Keys of a page, unless the client asks for another number.
const PAGE: &str = "1000";
