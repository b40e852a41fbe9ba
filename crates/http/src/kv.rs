//! `/v1/kv` and `/v1/values`: single keys, several, and those of a prefix.

pub(crate) mod precondition;
pub(crate) mod value;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONTENT_TYPE, ETAG};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use rs2p_control::command::{Command, Range, Write};
use rs2p_control::condition::Condition;
use rs2p_control::values::expiry;
use rs2p_control::words;
use rs2p_host::budget::Share;
use rs2p_host::node::dictionary::Reply;
use rs2p_host::node::render::absent;
use rs2p_wire::Value;

use crate::api::{Routes, Session};
use crate::query::{self, Query};
use crate::reply::{self, Problem};

pub(crate) fn routes() -> Routes {
    vec![
        ("/v1/kv", get(list).delete(clear)),
        ("/v1/kv/{*key}", get(on_key).put(on_key).patch(on_key).delete(on_key)),
        ("/v1/values", get(values)),
    ]
}

async fn on_key(api: Session, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let handler = async {
        let key = query::key(&head.uri, "/v1/kv/")?;
        match head.method.as_str() {
            "PUT" => put(&api, &key, &head, body).await,
            "PATCH" => patch(&api, key, &head, body).await,
            "DELETE" => {
                let options = options(&Query::parse(&head.uri, &["force", "holding", "token"])?)?;
                write(&api, &key, &head, Value::Nil, options).await
            }
            _ => read(&api, &key, &head).await,
        }
    };
    api.on_dictionary(handler).await
}

async fn read(api: &Session, key: &[u8], head: &Parts) -> Result<Response, Problem> {
    let is_verbatim = Query::parse(&head.uri, &["verbatim"])?.switch("verbatim")?;
    let condition = precondition::parse(&head.headers)?;
    let Reply::Entry(_, Some(held), share) =
        api.execute(Command::GetVersioned(key.to_vec())).await?
    else {
        return Err(absent(key).into());
    };
    let tag = held.etag();
    let response = match condition.filter(|it| !it.holds_at(Some(&held.value), held.version)) {
        None => value::encode(held.value, share, &head.headers, is_verbatim),
        Some(Condition::NoneMatch(_)) => StatusCode::NOT_MODIFIED.into_response(),
        Some(_) => return Err(precondition::failed("the key has another value", tag.into())),
    };
    Ok(with_etag(response, &tag))
}

async fn put(api: &Session, key: &[u8], head: &Parts, body: Body) -> Result<Response, Problem> {
    let query =
        Query::parse(&head.uri, &["expire", "lease", "force", "verbatim", "holding", "token"])?;
    let (options, is_verbatim) = (options(&query)?, query.switch("verbatim")?);
    let (bytes, _reservation) = api.bodies().read(body).await?;
    let _share = Share::for_input(value::cost(&bytes, &head.headers, is_verbatim)).await?;
    write(api, key, head, value::decode(bytes, &head.headers, is_verbatim)?, options).await
}

async fn patch(api: &Session, key: Vec<u8>, head: &Parts, body: Body) -> Result<Response, Problem> {
    let options = options(&Query::parse(&head.uri, &["force"])?)?;
    let kind = head.headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    if kind.is_some_and(|it| it.to_ascii_lowercase().contains("patch+json")) {
        return Err(Problem::usage(
            "PATCH replaces whole top-level entries: send application/json",
        ));
    }
    if precondition::parse(&head.headers)?.is_some() {
        return Err(Problem::usage("PATCH takes no condition: use PUT with the whole value"));
    }
    let (bytes, _reservation) = api.bodies().read(body).await?;
    let _share = Share::for_input(rs2p_host::cost::of_json(&bytes)).await?;
    let text = str::from_utf8(&bytes).unwrap_or_default();
    api.host.check_delta(text)?;
    let entries = words::entries(text).map_err(|_| {
        Problem::usage(r#"send a JSON object within the limits of a value, such as {"cy":true}"#)
    })?;
    let reply = api.execute(Command::Patch(key, entries, options)).await?;
    Ok(reply::json(StatusCode::OK, &reply.finish().await?))
}

/// Sets a key, or deletes it if the value is null.
async fn write(
    api: &Session,
    key: &[u8],
    head: &Parts,
    value: Value,
    options: Write,
) -> Result<Response, Problem> {
    let node = api.host.dictionary()?;
    let (key, is_set) = (key.to_vec(), !value.is_nil());
    // Hashing a large value takes longer than storing it, and a version needs no hash.
    let mut tag = (is_set && !node.has_versions().await).then(|| node.etag(&value));
    let command = match precondition::parse(&head.headers)? {
        Some(condition) => Command::SetIf(key, condition, value, options),
        None if value.is_nil() => Command::Del(key, options),
        None => Command::Set(key, value, options),
    };
    let response = match api.execute(command).await? {
        Reply::Rejected(text, held) => return Err(precondition::failed(&text, held)),
        Reply::Written(output, Some(version)) if tag.is_none() || node.has_versions().await => {
            tag = is_set.then(|| version.to_string());
            reply::json(StatusCode::OK, &output)
        }
        reply => reply::json(StatusCode::OK, &reply.finish().await?),
    };
    Ok(match tag {
        Some(tag) => with_etag(response, &tag),
        None => response,
    })
}

fn options(query: &Query) -> Result<Write, Problem> {
    Ok(Write {
        lease: query.value("lease", str::parse)?,
        expiry: query.value("expire", expiry)?,
        force: query.switch("force")?,
        holding: query.holding()?,
    })
}

fn with_etag(response: Response, tag: &str) -> Response {
    ([(ETAG, format!("\"{tag}\""))], response).into_response()
}

async fn list(api: Session, uri: Uri) -> Response {
    let handler = async {
        let query = Query::parse(&uri, &["prefix", "limit", "after", "values"])?;
        let prefix = query.bytes("prefix").unwrap_or_default().to_vec();
        let range =
            Range::parse(prefix, query.text("limit")?.unwrap_or(PAGE), query.text("after")?)?;
        let page = if query.switch("values")? { Command::ItemPage } else { Command::KeyPage };
        Ok(reply::listing(api.execute(page(range)).await?.finish().await?))
    };
    api.on_dictionary(handler).await
}

async fn values(api: Session, uri: Uri) -> Response {
    let handler = async {
        let command = Command::get_many(query::repeated(&uri, "key")?)?;
        Ok(reply::large_json(StatusCode::OK, api.execute(command).await?.finish().await?))
    };
    api.on_dictionary(handler).await
}

async fn clear(api: Session, uri: Uri, headers: HeaderMap) -> Response {
    let handler = async {
        if precondition::parse(&headers)?.is_some() {
            return Err(Problem::usage("a condition applies to one key, not to a prefix"));
        }
        let query = Query::parse(&uri, &["prefix", "all", "force"])?;
        let prefix = query.bytes("prefix").unwrap_or_default().to_vec();
        let command = Command::clear(prefix, query.switch("all")?, query.switch("force")?)?;
        let reply = api.execute(command).await?;
        Ok(reply::json(StatusCode::OK, &reply.finish().await?))
    };
    api.on_dictionary(handler).await
}

/// Keys of a page, unless the client asks for another number.
const PAGE: &str = "1000";
