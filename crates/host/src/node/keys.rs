//! Runs the commands on keys and values, in the same way on each dictionary.

use rs2p_control::command::{Command, Write};
use rs2p_control::condition::Condition;
use rs2p_control::error::{Error, ErrorKind, Outcome};
use rs2p_control::key;
use rs2p_control::names::{EXPIRE, SET_IF, TTL};
use rs2p_control::output::Output;
use rs2p_control::replies::dictionary::{Cleared, Tagged, TimeToLive};
use rs2p_wire::Value;

use crate::budget::{LISTINGS, READS, Share};
use crate::classify::unknown;
use crate::cost;
use crate::node::dictionary::{Conditional, Dictionary, Done, Held, Reply};
use crate::node::listing::{self, item_page, list, listing, page};
use crate::node::render::{
    absent, count_of_keys, duration, on, plain_line, read, remark, with_item, with_replicas,
    with_value, written,
};
use crate::node::transfer;

/// Runs a command. A key that the node may lack is an error, and never absent.
pub(super) async fn run(
    node: &dyn Dictionary,
    command: Command,
    cut_off: Option<&'static str>,
) -> Done<Reply> {
    node.supports(&command)?;
    let certain = || require_all(node, cut_off);
    match &command {
        Command::Clear(..) => certain()?,
        Command::GetMany(keys) => {
            let (output, has_all) = Box::pin(listing::get_many(node, keys)).await?;
            if !has_all {
                certain()?;
            }
            return Ok(Reply::Done(output));
        }
        Command::SetIf(key, ..)
        | Command::Cas { key, .. }
        | Command::SetDefault(key, ..)
        | Command::Incr(key, ..) => {
            if let Err(error) = certain()
                && (node.get(key).await?.is_none() || cut_off.is_some())
            {
                return Err(error);
            }
        }
        _ => {}
    }
    let result = match command {
        Command::Get(key) => {
            get(node, &key).await.map(|(value, share)| Reply::Value(key, value, share))
        }
        Command::GetVersioned(key) => {
            get_versioned(node, &key).await.map(|(held, share)| Reply::Entry(key, held, share))
        }
        // Its state is large, and each read would copy it.
        command => Box::pin(apply(node, command, cut_off)).await,
    };
    let is_absent = match &result {
        Ok(Reply::Done(output)) => output.kind() == Some(ErrorKind::NotFound),
        Ok(reply) => matches!(reply, Reply::Value(_, None, _) | Reply::Entry(_, None, _)),
        Err(error) => error.kind == ErrorKind::NotFound,
    };
    if is_absent {
        certain()?;
    }
    result
}

/// Fails if the node may lack keys of its network.
pub(super) fn require_all(node: &dyn Dictionary, cut_off: Option<&'static str>) -> Done<()> {
    let gap = if let Some(why) = cut_off { Some(why.to_owned()) } else { node.lack()? };
    gap.map_or(Ok(()), |gap| Err(unknown(&gap)))
}

/// Sets a key, or deletes it with nil, if a condition holds. The reply has its new entity tag.
async fn set_if(
    node: &dyn Dictionary,
    key: &[u8],
    condition: &Condition,
    value: Value,
    options: Write,
) -> Done<Reply> {
    // A client that compares values gets the tags of values.
    let takes_version = !matches!(condition, Condition::Equal(_));
    let had_versions = takes_version && node.has_versions().await;
    let is_deletion = value.is_nil();
    let hash = if is_deletion || had_versions { None } else { Some(node.etag(&value)) };
    let (replicas, version) = match node.set_if(key, condition, value, options).await? {
        Conditional::Written(replicas, version) => (replicas, version),
        Conditional::Rejected(etag) => return Ok(rejected(key, etag)),
    };
    // A node that has just started can learn of versions during the write.
    let has_versions = had_versions || takes_version && node.has_versions().await;
    let version = if has_versions { version } else { None };
    let (done, etag) = match version {
        _ if is_deletion => ("deleted", None),
        Some(version) => ("set", Some(version.to_string())),
        None => ("set", hash),
    };
    Ok(Reply::Written(written(on(SET_IF, key).with(Tagged { etag }), done, replicas), version))
}

async fn apply(
    node: &dyn Dictionary,
    command: Command,
    cut_off: Option<&'static str>,
) -> Done<Reply> {
    Ok(Reply::Done(match command {
        Command::Entry(ref key) => {
            let share = get(node, key).await?.1;
            node.run_own(command, cut_off).await?.holding(share)
        }
        Command::Entries(_) => {
            let _turn = LISTINGS.take().await?;
            node.run_own(command, cut_off).await?
        }
        Command::Set(key, value, options) => {
            return node.write(on("set", &key), &key, Some(value), options).await;
        }
        Command::Del(key, options) => {
            return node.write(on("del", &key), &key, None, options).await;
        }
        Command::SetIf(key, condition, value, options) => {
            return set_if(node, &key, &condition, value, options).await;
        }
        Command::Commit(commit, options) => return node.commit(commit, options).await,
        Command::SetDefault(key, default, options) => {
            read(on("setdefault", &key), Some(&node.setdefault(&key, default, options).await?))
        }
        Command::Ttl(key) => {
            let _turn = READS.take().await?;
            let ttl = node.ttl(&key).await?;
            let text = ttl.map_or_else(|| "never".to_owned(), |it| it.as_secs().to_string());
            on(TTL, &key)
                .with(TimeToLive { ttl_ms: ttl.map(|it| it.as_millis() as u64) })
                .line([plain_line(text)])
        }
        Command::Expire(key, condition, options) => {
            return expire(node, &key, condition, options).await;
        }
        Command::Update(items, options) => {
            let done = node.remark(&format!("{} set", count_of_keys(items.len())));
            written(Output::reply("update"), &done, node.update(items, options).await?)
        }
        Command::Delta(key, delta, options) => {
            let (value, replicas) = node.merge(&key, delta, options).await?;
            with_replicas(with_item(on("delta", &key), &key, &value), replicas)
        }
        Command::Pop(key) => {
            let _turn = READS.take().await?;
            let (value, replicas) = node.pop(&key).await?.ok_or_else(|| absent(&key))?;
            let share = share_of_deleted(&value).await;
            with_replicas(with_value(on("pop", &key), &value), replicas).holding(share)
        }
        Command::PopItem => {
            let _turn = READS.take().await?;
            let ((key, value), replicas) = node.popitem().await?.ok_or_else(|| {
                Error::new(ErrorKind::NotFound, "there is no key that this node can delete")
            })?;
            let share = share_of_deleted(&value).await;
            with_replicas(with_item(on("popitem", &key), &key, &value), replicas).holding(share)
        }
        Command::List(what, prefix) => listing(node, cut_off, list(node, what, &prefix)).await?,
        Command::KeyPage(range) => listing(node, cut_off, page(node, range)).await?,
        Command::ItemPage(range) => listing(node, cut_off, item_page(node, range)).await?,
        Command::Clear(prefix, options) => {
            let count = node.clear(&prefix, options).await.map_err(|error| match error.kind {
                ErrorKind::Usage => error,
                ErrorKind::Incomplete if error.outcome == Outcome::NotNow => error,
                _ => error
                    .map_text(|it| format!("{it} (some of the keys may be deleted)"))
                    .with_outcome(Outcome::Unknown),
            })?;
            let text = format!("{} deleted", count_of_keys(count));
            Output::reply("clear").with(Cleared { deleted: count }).line([remark(text)])
        }
        Command::Export { prefix, after, flags } => {
            transfer::export(node, &prefix, after, flags, cut_off).await?
        }
        Command::Import(records, flags) => transfer::import(node, &records, flags, cut_off).await?,
        Command::CheckImport(records, flags, before) => {
            transfer::check_import(node, &records, flags, before, cut_off).await?
        }
        command => node.run_own(command, cut_off).await?,
    }))
}

async fn expire(
    node: &dyn Dictionary,
    key: &[u8],
    condition: Option<Condition>,
    options: Write,
) -> Done<Reply> {
    let (mut expected, mut _share) = (None, None);
    if let Some(condition) = &condition {
        let (held, share) = get_versioned(node, key).await?;
        let held = held.ok_or_else(|| absent(key))?;
        if !condition.holds_at(Some(&held.value), held.version) {
            return Ok(rejected(key, Some(held.etag())));
        }
        (expected, _share) = (Some(held.value), Some(share));
    }
    let expiry = options.expiry;
    if node.expire(key, expected, options).await? {
        let text = expiry.map(|time| format!("expires in {}", duration(time)));
        let text = text.unwrap_or_else(|| "never expires".to_owned());
        return Ok(Reply::Done(on(EXPIRE, key).line([remark(text)])));
    }
    let held = if condition.is_some() { get_versioned(node, key).await?.0 } else { None };
    Ok(rejected(key, Some(held.ok_or_else(|| absent(key))?.etag())))
}

fn rejected(key: &[u8], etag: Option<String>) -> Reply {
    let state = if etag.is_some() { "has another value" } else { "has no value" };
    let text = format!("the condition does not hold: {} {state}", key::to_word(key));
    Reply::Rejected(text, etag)
}

async fn get(node: &dyn Dictionary, key: &[u8]) -> Done<(Option<Value>, Share)> {
    with_memory(|| node.get(key), |value| value).await
}

async fn get_versioned(node: &dyn Dictionary, key: &[u8]) -> Done<(Option<Held>, Share)> {
    with_memory(|| node.get_versioned(key), |held| &held.value).await
}

/// Reads a key, with the memory for its answer.
async fn with_memory<T, F: Future<Output = Done<Option<T>>>>(
    get: impl Fn() -> F,
    value_of: fn(&T) -> &Value,
) -> Done<(Option<T>, Share)> {
    let read = || async {
        let _turn = READS.take().await?;
        get().await
    };
    let cost = |found: &Option<T>| found.as_ref().map(value_of).map_or(0, cost::of_value);
    let (mut found, share) = (read().await?, Share::default());
    if !share.try_cover(cost(&found)) {
        // Any number of clients can wait, so they must not keep their values meanwhile.
        let needed = cost(&found.take());
        share.cover(needed).await?;
        found = read().await?;
        share.cover(cost(&found)).await?;
    }
    Ok((found, share))
}

/// The answer has the only copy of the value, so it is sent even if there is no room.
async fn share_of_deleted(value: &Value) -> Share {
    Share::for_answer(cost::of_value(value)).await.unwrap_or_default()
}
