//! A durable protocol of a node, whatever its type.

use bytes::Bytes;

use crate::protocol::durable::{Changeset, Durability, FileEvent, Placement};
use crate::protocol::{Context, Protocol};
use crate::protocols::{AnyEvent, Protocols};

/// The methods of [`Durable`](crate::Durable), applied to one of several protocols.
pub(crate) trait Part: Send + Sync {
    fn name(&self) -> &'static str;
    fn format(&self) -> u8;
    fn loads_in_parts(&self) -> bool;
    fn kinds(&self, placement: &Placement) -> Vec<String>;
    fn signals_change(&self, event: &AnyEvent) -> bool;
    fn changes(&self, all: &Protocols) -> u64;
    fn awaits_write(&self, all: &Protocols) -> bool;
    fn collect(&self, all: &mut Protocols, cx: &mut Cx<'_>, changes: &mut Changeset);
    fn on_written(&self, all: &mut Protocols, cx: &mut Cx<'_>, count: Option<u64>);
    fn paged(&self) -> Option<&'static [u8]>;
    fn signals_read(&self, event: &AnyEvent) -> bool;
    fn take_reads(&self, all: &mut Protocols, cx: &mut Cx<'_>) -> Vec<Bytes>;
    fn on_file(&self, all: &mut Protocols, cx: &mut Cx<'_>, event: FileEvent);
}

type Cx<'a> = Context<'a, Protocols>;

impl<P: Protocol> Part for Durability<P> {
    fn name(&self) -> &'static str {
        P::NAME
    }

    fn format(&self) -> u8 {
        self.format
    }

    fn loads_in_parts(&self) -> bool {
        self.loads_in_parts
    }

    fn kinds(&self, placement: &Placement) -> Vec<String> {
        (self.kinds)(placement)
    }

    fn signals_change(&self, event: &AnyEvent) -> bool {
        event.of::<P>().is_some_and(self.signals_change)
    }

    fn changes(&self, all: &Protocols) -> u64 {
        all.get::<P>().map_or(0, self.changes)
    }

    fn awaits_write(&self, all: &Protocols) -> bool {
        all.get::<P>().is_some_and(self.awaits_write)
    }

    fn collect(&self, all: &mut Protocols, cx: &mut Cx<'_>, changes: &mut Changeset) {
        all.with(cx, |protocol: &mut P, _| (self.collect)(protocol, changes));
    }

    fn on_written(&self, all: &mut Protocols, cx: &mut Cx<'_>, count: Option<u64>) {
        all.with(cx, |protocol: &mut P, cx| (self.on_written)(protocol, cx, count));
    }

    fn paged(&self) -> Option<&'static [u8]> {
        self.paged
    }

    fn signals_read(&self, event: &AnyEvent) -> bool {
        event.of::<P>().is_some_and(self.signals_read)
    }

    fn take_reads(&self, all: &mut Protocols, cx: &mut Cx<'_>) -> Vec<Bytes> {
        all.with(cx, |protocol: &mut P, _| (self.take_reads)(protocol)).unwrap_or_default()
    }

    fn on_file(&self, all: &mut Protocols, cx: &mut Cx<'_>, event: FileEvent) {
        all.with(cx, |protocol: &mut P, cx| (self.on_file)(protocol, cx, event));
    }
}
