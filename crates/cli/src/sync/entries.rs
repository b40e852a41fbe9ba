//! The command `entries` of a replicated dictionary.

use rs2p_base::Time;
use serde_json::json;

use super::SyncNode;
use super::render::seconds;
use crate::dictionary::{self, Answer, duration};
use crate::entries::{self, Listing, MAX_KEYS};
use crate::session::{Call, name};

impl SyncNode {
    pub(super) async fn entries(&self, call: Call<'_>) -> Answer {
        let prefix = entries::prefix(call)?;
        let gap = dictionary::gap(self, call).await?;
        let now = self.socket.network_time()?;
        let mut listing = Listing::new(now);
        for key in self.socket.keys_from(&prefix, None, MAX_KEYS + 1)? {
            if !listing.has_room() {
                break;
            }
            let Some(entry) = self.socket.entry(&key)? else { continue };
            let (owner, end) = (entry.meta.owner.to_string(), entry.meta.lease_end);
            let lease = end.filter(|end| *end > now).map(|end| {
                format!("leased to {} for {}", name(&owner).1, duration(seconds(end, now)))
            });
            let fields = json!({ "owner": owner, "lease_end": end.map(Time::as_secs) });
            listing.push(key, &entry.value, entry.meta.expiry, fields, lease);
        }
        Ok(listing.finish(gap))
    }
}
