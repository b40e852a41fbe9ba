//! The commands on keys and values, the same for each layer that holds a dictionary.

mod listing;
mod table;
pub(crate) mod withheld;

use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use rs2p_wire::Value;
use serde_json::Value as Json;

use crate::model::budget::{LISTINGS, READS, Share};
use crate::model::command::{Command, LockStep, Range, Write};
use crate::model::condition::{Condition, etag};
use crate::model::error::{Error, ErrorKind, Outcome};
use crate::model::export::with_exact;
use crate::model::names::{EXPIRE, LOCK_HOLDER, SET_IF, TTL};
use crate::model::output::{Answer, Output, Style, row};
use crate::model::{cost, json, key};
use crate::node::locks::SharedLocks;
use crate::node::transfer::{self, Transfer};
use listing::{item_page, list, listing, page};

pub(crate) use table::{COMMANDS, on_key};

/// A key with its value.
pub(crate) type Item = (Bytes, Value);

type Done<T> = Result<T, Error>;

/// The number of nodes that have acknowledged a write, if the layer waits for them.
pub(crate) type Replicas = Option<usize>;

/// What a command returns, before it is formatted.
pub(crate) enum Reply {
    Done(Output),
    /// The write has taken effect, and the disk has yet to confirm it. Later commands can run meanwhile.
    Saving(Output, BoxFuture<'static, Done<()>>),
    /// The key of `get`, and its value.
    Value(Vec<u8>, Option<Value>, Share),
    /// Why a condition does not hold, and the entity tag of the key's value.
    Rejected(String, Option<String>),
}

impl Reply {
    /// Waits until the command is complete, and formats its answer.
    pub(crate) async fn finish(self) -> Answer {
        Ok(match self {
            Self::Done(output) => output,
            Self::Saving(output, saved) => saved.await.map(|()| output)?,
            Self::Value(key, value, share) => read(on("get", &key), value.as_ref()).holding(share),
            Self::Rejected(text, etag) => {
                Output::error(&text, ErrorKind::Conflict, SET_IF).field("etag", etag)
            }
        })
    }
}

/// The outcome of a conditional write.
pub(crate) enum Conditional {
    Written(Replicas),
    /// The condition does not hold for this value, or absent key.
    Rejected(Option<Value>),
}

/// A dictionary of some layer.
#[async_trait]
pub(crate) trait Dictionary: Transfer + Sync {
    async fn get(&self, key: &[u8]) -> Done<Option<Value>>;

    /// The values of some keys, in their order.
    async fn get_many(&self, keys: &[Vec<u8>]) -> Done<Vec<Option<Value>>>;

    /// How long a key has to live; nothing if it never expires. Fails for an absent key.
    async fn ttl(&self, key: &[u8]) -> Done<Option<Duration>>;

    /// Gives a key the expiry of the options. `false`: it is absent, or lacks the expected value.
    async fn expire(&self, key: &[u8], expected: Option<Value>, options: Write) -> Done<bool>;

    /// The options with which any node renews a key for its holder.
    fn keeping(&self, ttl: Duration) -> Write {
        Write { expiry: Some(ttl), ..Write::default() }
    }

    /// Its locks, if they are not bound to the node that grants them.
    fn shared_locks(&self) -> Option<&dyn SharedLocks> {
        None
    }

    /// Sets a key, or deletes it. `reply` gets the outcome.
    async fn write(
        &self,
        reply: Output,
        key: &[u8],
        value: Option<Value>,
        options: Write,
    ) -> Done<Reply>;

    /// Runs a command that this kind of dictionary has for itself.
    async fn run_own(&self, command: Command, cut_off: Option<&'static str>) -> Answer;

    /// Sets a key, or deletes it with nil, if a condition holds.
    async fn set_if(
        &self,
        key: &[u8],
        condition: &Condition,
        value: Value,
        options: Write,
    ) -> Done<Conditional>;

    /// Sets many keys. An error says which of them are set.
    async fn update(&self, items: Vec<(Vec<u8>, Value)>, options: Write) -> Done<Replicas>;

    async fn pop(&self, key: &[u8]) -> Done<Option<(Value, Replicas)>>;

    /// Deletes some key.
    async fn popitem(&self) -> Done<Option<(Item, Replicas)>>;

    /// Merges a map into the one that is the key's value, and gives what comes of it.
    async fn merge(&self, key: &[u8], delta: Vec<(Value, Value)>) -> Done<(Value, Replicas)>;

    /// The keys that begin with a prefix, in order. `share` grows to their cost.
    async fn keys_with(&self, prefix: &[u8], share: &Share) -> Done<Vec<Bytes>>;

    /// Up to `limit` keys that begin with a prefix and follow a key, in an order of the layer's choice.
    async fn keys_from(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Done<Vec<Bytes>>;

    /// Some keys with their values in byte order, and the key that the next page follows.
    async fn item_page(&self, range: &Range) -> Done<(Vec<Item>, Option<Bytes>)>;

    /// Deletes the keys with a prefix, and returns their number.
    async fn clear(&self, prefix: &[u8], options: Write) -> Done<usize>;

    /// The node and the fencing token of a lock that is held, as far as they are known.
    async fn holder(&self, key: &[u8]) -> Done<Option<(Option<String>, Option<u64>)>>;

    /// The number of keys.
    async fn count(&self) -> Done<usize>;

    /// All keys and values, in the order of the keys. `share` grows to their cost.
    async fn items(&self, share: &Share) -> Done<Vec<Item>>;

    /// Why the node may lack records of its network, and what to do about it.
    fn lack(&self) -> Done<Option<String>>;

    /// The same for a listing, which can afford to wait for the latest peers.
    async fn gap(&self) -> Done<Option<String>>;

    /// Why changes of other nodes do not reach this one at the moment.
    fn outage(&self) -> Option<String>;

    /// The entity tag that a value has once it is stored.
    fn etag(&self, value: &Value) -> String {
        etag(value)
    }

    /// What to say of a write, such as `set`.
    fn remark(&self, done: &str) -> String {
        done.to_owned()
    }
}

/// Runs a command. A key that the node may lack is an error, and never absent.
pub(super) async fn run(
    node: &dyn Dictionary,
    command: Command,
    cut_off: Option<&'static str>,
) -> Done<Reply> {
    let certain = || {
        let gap = if let Some(why) = cut_off { Some(why.to_owned()) } else { node.lack()? };
        gap.map_or(Ok(()), |gap| {
            let text = format!("keys may be missing: {gap}. Use another node, or try again later");
            Err(Error::new(ErrorKind::Incomplete, text).with_outcome(Outcome::NotNow))
        })
    };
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
        | Command::SetDefault(key, _)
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
        // Its state is large, and each read would copy it.
        command => Box::pin(apply(node, command, cut_off)).await,
    };
    let is_absent = match &result {
        Ok(Reply::Done(output)) => output.kind() == Some(ErrorKind::NotFound),
        Ok(reply) => matches!(reply, Reply::Value(_, None, _)),
        Err(error) => error.kind == ErrorKind::NotFound,
    };
    if is_absent {
        certain()?;
    }
    result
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
            let tag = (!value.is_nil()).then(|| node.etag(&value));
            let done = if value.is_nil() { "deleted" } else { "set" };
            match node.set_if(&key, &condition, value, options).await? {
                Conditional::Written(replicas) => {
                    written(on(SET_IF, &key).field("etag", tag), done, replicas)
                }
                Conditional::Rejected(held) => return Ok(rejected(&key, held.as_ref())),
            }
        }
        Command::Ttl(key) => {
            let _turn = READS.take().await?;
            let ttl = node.ttl(&key).await?;
            let text = ttl.map_or_else(|| "never".to_owned(), |it| it.as_secs().to_string());
            on(TTL, &key)
                .field("ttl_ms", ttl.map(|it| it.as_millis() as u64))
                .line([plain_line(text)])
        }
        Command::Expire(key, condition, options) => {
            return expire(node, &key, condition, options).await;
        }
        Command::Update(items, options) => {
            let done = node.remark(&format!("{} set", count_of_keys(items.len())));
            written(Output::reply("update"), &done, node.update(items, options).await?)
        }
        Command::Delta(key, delta) => {
            let (value, replicas) = node.merge(&key, delta).await?;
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
                _ => error
                    .map_text(|it| format!("{it} (some of the keys may be deleted)"))
                    .with_outcome(Outcome::Unknown),
            })?;
            let text = format!("{} deleted", count_of_keys(count));
            Output::reply("clear").field("deleted", count).line([remark(text)])
        }
        Command::Lock(key, LockStep::Holder) => {
            let (id, token) = node.holder(&key).await?.ok_or_else(|| {
                Error::new(
                    ErrorKind::NotFound,
                    format!("nobody holds the lock {}", key::to_word(&key)),
                )
            })?;
            let token = token.map(|it| it.to_string());
            let shown = |it: &Option<String>| it.as_deref().unwrap_or("unknown").to_owned();
            let output = on(LOCK_HOLDER, &key)
                .line(row("node", shown(&id)))
                .line(row("token", shown(&token)));
            output.field("node", id).field("token", token)
        }
        Command::Export(after, flags) => transfer::export(node, after, flags, cut_off).await?,
        Command::Import(records, flags) => transfer::import(node, &records, flags, cut_off).await?,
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
        let (value, share) = get(node, key).await?;
        let value = value.ok_or_else(|| absent(key))?;
        if !condition.holds(Some(&value)) {
            return Ok(rejected(key, Some(&value)));
        }
        (expected, _share) = (Some(value), Some(share));
    }
    if node.expire(key, expected, options).await? {
        let text = options.expiry.map(|time| format!("expires in {}", duration(time)));
        let text = text.unwrap_or_else(|| "never expires".to_owned());
        return Ok(Reply::Done(on(EXPIRE, key).line([remark(text)])));
    }
    let held = if condition.is_some() { get(node, key).await?.0 } else { None };
    Ok(rejected(key, Some(&held.ok_or_else(|| absent(key))?)))
}

fn rejected(key: &[u8], held: Option<&Value>) -> Reply {
    let state = if held.is_some() { "has another value" } else { "has no value" };
    let text = format!("the condition does not hold: {} {state}", key::to_word(key));
    Reply::Rejected(text, held.map(etag))
}

/// Reads a value, with the memory for its answer.
async fn get(node: &dyn Dictionary, key: &[u8]) -> Done<(Option<Value>, Share)> {
    let read = || async {
        let _turn = READS.take().await?;
        node.get(key).await
    };
    let cost = |value: &Option<Value>| value.as_ref().map_or(0, cost::of_value);
    let (mut value, share) = (read().await?, Share::default());
    if !share.try_cover(cost(&value)) {
        // Any number of clients can wait, so they must not keep their values meanwhile.
        let needed = cost(&value.take());
        share.cover(needed).await?;
        value = read().await?;
        share.cover(cost(&value)).await?;
    }
    Ok((value, share))
}

/// The answer has the only copy of the value, so it is sent even if there is no room.
async fn share_of_deleted(value: &Value) -> Share {
    Share::for_answer(cost::of_value(value)).await.unwrap_or_default()
}

pub(crate) fn absent(key: &[u8]) -> Error {
    Error::new(ErrorKind::NotFound, format!("there is no key {}", key::to_word(key)))
}

/// The reply to a read.
pub(crate) fn read(output: Output, value: Option<&Value>) -> Output {
    match value {
        Some(value) => with_value(output, value),
        None => output.field("value", Json::Null).fails(ErrorKind::NotFound).line([no_such_key()]),
    }
}

/// The reply to a successful write.
pub(crate) fn written(output: Output, done: &str, replicas: Replicas) -> Output {
    let Some(count) = replicas else { return output.line([remark(done.to_owned())]) };
    let plural = if count == 1 { "" } else { "s" };
    output.field("replicas", count).line([remark(format!("{done} on {count} replica{plural}"))])
}

/// Why the node may lack records of its network.
pub(crate) async fn gap(
    dictionary: &dyn Dictionary,
    cut_off: Option<&'static str>,
) -> Done<Option<String>> {
    if let Some(why) = cut_off { Ok(Some(why.to_owned())) } else { dictionary.gap().await }
}

/// Keys to offer for completion, in their order.
pub(crate) fn offered(
    keys: impl IntoIterator<Item = impl AsRef<[u8]>>,
    begun: &str,
) -> Vec<String> {
    /// So many are read at a glance.
    const OFFERED: usize = 256;
    // The editor takes words apart at white space, whatever the quotes.
    let words = keys.into_iter().map(|key| key::to_word(key.as_ref()));
    let fitting = words.filter(|word| word.starts_with(begun) && !word.contains(['\'', '"']));
    fitting.take(OFFERED).collect()
}

/// The reply to a command on a key, as far as programs read it.
pub(crate) fn on(command: &str, key: &[u8]) -> Output {
    Output::reply(command).field("key", key::to_json(key))
}

/// So many keys, in words.
pub(crate) fn count_of_keys(count: usize) -> String {
    if count == 1 { "1 key".to_owned() } else { format!("{count} keys") }
}

pub(crate) fn remark(text: String) -> (Style, String) {
    (Style::Faint, text)
}

pub(crate) fn no_such_key() -> (Style, String) {
    remark("there is no such key".to_owned())
}

/// A value for people: as JSON, so that `7` and `"7"` differ.
pub(crate) fn value_text(value: &Value) -> String {
    json::from_value(value).to_string()
}

/// A duration for people, to the second.
pub(crate) fn duration(duration: Duration) -> String {
    humantime::format_duration(Duration::from_secs(duration.as_secs())).to_string()
}

/// A number of bytes for people.
pub(crate) fn bytes(count: u64) -> String {
    indicatif::BinaryBytes(count).to_string()
}

/// The store for people: its path and size, and why it cannot be written.
pub(crate) fn store_text(path: &Path, size: Option<u64>, problem: Option<&str>) -> String {
    let size = size.map(|size| format!(" ({})", bytes(size))).unwrap_or_default();
    let problem = problem.map(|problem| format!(": {problem}")).unwrap_or_default();
    format!("{}{size}{problem}", path.display())
}

fn with_value(output: Output, value: &Value) -> Output {
    let output = with_exact(output, [value]).field("value", json::from_value(value));
    output
        .described(|it| Vec::from_iter(it.get("value").map(|it| vec![plain_line(it.to_string())])))
}

fn with_item(output: Output, key: &[u8], value: &Value) -> Output {
    with_exact(output.line(pair(key, value)), [value]).field("value", json::from_value(value))
}

/// Adds no text, because scripts read the value from that.
fn with_replicas(output: Output, replicas: Replicas) -> Output {
    match replicas {
        Some(count) => output.field("replicas", count),
        None => output,
    }
}

fn plain_line(text: String) -> (Style, String) {
    (Style::Plain, text)
}

/// A key and its value on a line.
fn pair(key: &[u8], value: &Value) -> [(Style, String); 2] {
    [(Style::Bold, key::to_word(key)), (Style::Plain, format!(" = {}", value_text(value)))]
}
