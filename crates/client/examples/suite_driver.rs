//! Runs the steps of the cases that all clients share. `clients/python/tests/test_suite.py` has the cases.

#![expect(clippy::print_stdout, clippy::unwrap_used, clippy::panic, reason = "a part of a test")]

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::future::try_join_all;
use rs2p_client::{
    Client, Error, KeyGuard, LockGuard, Retry, Value, Watch, WatchEvent, WriteOptions, from_value,
    to_value,
};
use serde_json::{Value as Json, json};
use tokio::time::timeout;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut driver = Driver::default();
    let read = || std::io::stdin().lines().next();
    while let Some(line) = tokio::task::spawn_blocking(read).await.unwrap() {
        let answer = match driver.run(&serde_json::from_str(&line.unwrap()).unwrap()).await {
            Ok(result) => json!({ "result": result }),
            Err(error) => {
                let (kind, unknown) =
                    (format!("{:?}", error.kind()), error.retry() == Retry::IfIdempotent);
                json!({ "kind": kind, "unknown": unknown, "text": error.to_string() })
            }
        };
        println!("{answer}");
    }
}

#[derive(Default)]
struct Driver {
    client: Option<Client>,
    watches: BTreeMap<String, Watch>,
    locks: Vec<Option<LockGuard>>,
    keys: BTreeMap<String, KeyGuard>,
}

impl Driver {
    async fn run(&mut self, step: &Json) -> Result<Json, Error> {
        let (name, key) = (step[0].as_str().unwrap(), step[1].as_str().unwrap_or_default());
        let number = |at: usize| step[at].as_u64().unwrap() as usize;
        let time = |at: usize| Duration::from_secs_f64(step[at].as_f64().unwrap());
        let value = |at: usize| to_value(&step[at]).ok().filter(|value| !value.is_nil());
        let shown = |value: Option<Value>| from_value::<Json>(&value.unwrap_or(Value::Nil));
        let text = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
        if name == "attach" {
            let builder = Client::builder().node(key).timeout(time(2));
            self.client = Some(if step[3] == true {
                builder.connect_lazy()?
            } else {
                builder.connect().await?
            });
            return Ok(Json::Null);
        }
        let ring = self.client.as_ref().unwrap();
        Ok(match name {
            "init" => json!(ring.init().await?),
            "get" => json!(ring.typed::<Json>("").get(key).await?),
            "has" => json!(ring.contains(key).await?),
            "set" => json!(ring.set(key, &step[2]).await?),
            "fill" => json!(ring.set(key, vec![0_u8; number(2)]).await?),
            "copy" => {
                json!(ring.set(step[2].as_str().unwrap(), ring.get(key).await?.unwrap()).await?)
            }
            "set_if" => json!(ring.compare_and_set(key, value(2), value(3)).await?),
            "update" => {
                let items = step[1].as_object().unwrap().iter();
                json!(ring.update(items.map(|(key, it)| (key, to_value(it).unwrap()))).await?)
            }
            "get_many" => {
                let keys = step[1].as_array().unwrap().iter().filter_map(Json::as_str);
                ring.get_many(keys).await?.into_iter().map(shown).collect::<Result<_, _>>()?
            }
            "merge" => shown(Some(ring.apply_delta(key, value(2).unwrap()).await?))?,
            "delete" => json!(ring.del(key).await?),
            "pop" => shown(ring.pop(key).await?)?,
            "clear" => json!(ring.clear_prefix(key).await.map(drop)?),
            "len" => json!(ring.len().await?),
            "count" => json!(try_join_all((0..number(2)).map(|_| ring.increment(key, 1))).await?),
            "touch" => json!(ring.expire(key, WriteOptions::new().expire_after(time(2))).await?),
            "ttl" => json!(ring.ttl(key).await?.map(|left| left.as_secs_f64())),
            "keys" => {
                json!(ring.keys_with(key).map_ok(|it| text(&it)).try_collect::<Vec<_>>().await?)
            }
            "sizes" => {
                let sizes = ring.typed::<String>(key).items().map_ok(|(_, value)| value.len());
                json!(sizes.try_collect::<Vec<_>>().await?)
            }
            "watch" => {
                let watch =
                    if step[2] == true { ring.watch(key) } else { ring.watch_changes(key).await? };
                self.watches.insert(key.to_owned(), watch);
                Json::Null
            }
            "next" => match self.watches.get_mut(key).unwrap().recv_event().await? {
                WatchEvent::Current(it) | WatchEvent::Changed(it) => {
                    json!([text(&it.key), shown(it.value)?])
                }
                WatchEvent::CaughtUp => json!("caught_up"),
                WatchEvent::Stale { .. } => json!("stale"),
                _ => json!("resumed"),
            },
            "lock" => json!(ring.lock_within(key, time(2), time(3)).await?.map(|guard| {
                self.locks.push(Some(guard));
                self.locks.len() - 1
            })),
            "cancel" => {
                let (name, hour) = (step[2].as_str().unwrap(), Duration::from_secs(3_600));
                match key {
                    "lock" => drop(timeout(time(3), ring.lock(name, hour)).await),
                    _ => drop(timeout(time(3), ring.set_ephemeral(name, 1, hour)).await),
                }
                Json::Null
            }
            "held" => json!(self.locks[number(1)].as_ref().unwrap().is_held()),
            "release" => json!(self.locks[number(1)].take().unwrap().release().await?),
            "register" => {
                let guard = ring.set_ephemeral(key, value(2).unwrap(), time(3)).await?;
                self.keys.insert(key.to_owned(), guard);
                Json::Null
            }
            "registered" => json!(self.keys[key].is_held()),
            "unregister" => json!(self.keys.remove(key).unwrap().release().await?),
            "close" => json!(ring.close().await),
            _ => panic!("there is no step {name}"),
        })
    }
}
