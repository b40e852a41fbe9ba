//! Keys and values, one page at a time.

use std::collections::BTreeSet;
use std::fmt;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, Stream, StreamExt as _, TryStreamExt as _};
use rmpv::Value;
use rs2p_control::names::{ITEMS_PAGE, LS_PAGE};

use crate::answer::{Answer, key_of};
use crate::client::Client;
use crate::error::Error;
use crate::mutex::exclusive;
use crate::request::Request;

/// A stream that asks for each page when it is needed, on any member. It is no snapshot: a key that is written
/// meanwhile may be missing. It ends after the error of a page.
#[must_use = "a listing reads nothing until it is polled"]
pub struct Listing<T>(Mutex<BoxStream<'static, Result<T, Error>>>);

impl Client {
    /// The keys with a prefix, in byte order. Those of a ring come unsorted, so all pages are read first.
    pub fn keys_with(&self, prefix: impl AsRef<[u8]>) -> Listing<Bytes> {
        let keys =
            |page: &mut Answer| page.keys.as_array().into_iter().flatten().map(key_of).collect();
        let sorted = self.list(LS_PAGE, prefix.as_ref(), keys).try_collect::<BTreeSet<Bytes>>();
        Listing::new(stream::once(sorted).map_ok(|keys| stream::iter(keys).map(Ok)).try_flatten())
    }

    /// The keys with a prefix and their values, in byte order.
    pub fn scan(&self, prefix: impl AsRef<[u8]>) -> Listing<(Bytes, Value)> {
        self.list(ITEMS_PAGE, prefix.as_ref(), Answer::take_items)
    }

    fn list<T: Send + 'static>(
        &self,
        command: &str,
        prefix: &[u8],
        items: fn(&mut Answer) -> Vec<Result<T, Error>>,
    ) -> Listing<T> {
        let (client, first) = (self.clone(), Request::read(command).key(prefix).word(PAGE));
        let pages = stream::unfold(Some(first.clone()), move |request| {
            let (client, first) = (client.clone(), first.clone());
            async move {
                Some(match client.ask(request?).await {
                    Ok(mut page) => (items(&mut page), page.next.map(|key| first.word(&key))),
                    Err(error) => (vec![Err(error)], None),
                })
            }
        });
        Listing::new(pages.flat_map(stream::iter))
    }
}

impl<T> Listing<T> {
    pub(crate) fn new(items: impl Stream<Item = Result<T, Error>> + Send + 'static) -> Self {
        Self(Mutex::new(items.fuse().boxed()))
    }

    /// The next item, or `None` after the last. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<T, Error>> {
        exclusive(&mut self.0).next().await
    }
}

impl<T> Stream for Listing<T> {
    type Item = Result<T, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        exclusive(&mut self.0).poll_next_unpin(cx)
    }
}

impl<T> fmt::Debug for Listing<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listing").finish_non_exhaustive()
    }
}

/// Keys in a page. The node also ends one at a few megabytes.
const PAGE: &str = "10000";
