//! The messages about locks, as bytes (`docs/protocol/locks.md`).

use std::collections::BTreeSet;
use std::time::Duration;

use rs2p_base::NodeId;
use rs2p_mesh::Received;
use rs2p_wire::{Element, Limits, MainFlag};

use crate::config::SyncConfig;
use crate::context::Cx;

/// The sub-flag of all messages about locks.
pub(crate) const LOCKS: u64 = 0x2a;
/// Nodes in one list.
pub(super) const MAX_NODES: usize = 4_096;

/// Nodes, each by the first eight bytes of the SHA-256 of its id.
pub(super) type Nodes = BTreeSet<u64>;

/// What a node does about a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Left = 0,
    Waiting = 1,
    Claiming = 2,
    Holding = 3,
}

/// Identifies one version of a ticket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Round {
    /// The position of the key.
    pub(super) lock: u64,
    /// A random number that a node draws anew after each start.
    pub(super) instance: u64,
    /// Grows with each ticket of the instance.
    pub(super) number: u64,
}

/// The state of one node for one lock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticket {
    pub(super) round: Round,
    pub(super) node: NodeId,
    pub(super) stage: Stage,
    /// Its place in the queue: the lowest is first.
    pub(super) turn: u64,
    /// The token that the node claims or holds; else 0.
    pub(super) token: u64,
    /// For how long the ticket counts after it was received.
    pub(super) lease: Duration,
}

impl Ticket {
    /// Whether it keeps other nodes from getting the lock.
    pub(super) fn excludes(&self) -> bool {
        matches!(self.stage, Stage::Claiming | Stage::Holding)
    }
}

/// What a node and all nodes behind it reply to a ticket.
#[derive(Clone, Debug, Default)]
pub(super) struct Answer {
    pub(super) is_denied: bool,
    /// Whether one of them has a peer that takes no part in locks.
    pub(super) is_mixed: bool,
    /// The highest token that they know for the lock.
    pub(super) highest: u64,
    pub(super) reached: Nodes,
    /// Peers that they have lost a moment ago.
    pub(super) missing: Nodes,
}

impl Answer {
    pub(super) fn denied() -> Self {
        Self { is_denied: true, ..Self::default() }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.is_denied |= other.is_denied;
        self.is_mixed |= other.is_mixed;
        self.highest = self.highest.max(other.highest);
        for (own, theirs) in
            [(&mut self.reached, other.reached), (&mut self.missing, other.missing)]
        {
            let room = MAX_NODES.saturating_sub(own.len());
            own.extend(theirs.into_iter().take(room));
        }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Message {
    Ticket(Ticket),
    /// A ticket that wants an [`Answer`], and the nodes whose answers the sender or an earlier node of the wave awaits.
    Ask(Ticket, Nodes),
    /// The sender has stored the ticket.
    Ack(Round),
    Answer(Round, Answer),
    /// The sender stops. These were its peers.
    Goodbye(Nodes),
}

impl Message {
    pub(super) fn read(received: &Received, limits: &Limits) -> Option<Self> {
        let elements = received.message().elements(limits).ok()?;
        if received.kind() != MainFlag::Whisper {
            return None;
        }
        let mut fields = elements.skip(1);
        let kind = fields.next()?.as_u64()?;
        if kind == 4 {
            return Some(Self::Goodbye(read_nodes(&fields.next()?)?));
        }
        let mut next = || fields.next()?.as_u64();
        let round = Round { lock: next()?, instance: next()?, number: next()? };
        match kind {
            0 | 1 => {
                let stages = [Stage::Left, Stage::Waiting, Stage::Claiming, Stage::Holding];
                let stage = *stages.get(usize::try_from(next()?).ok()?)?;
                let (turn, token) = (next()?, next()?);
                let lease = Duration::from_millis(next()?).min(SyncConfig::LONGEST_LEASE);
                let node = NodeId::from_bytes(*fields.next()?.text_bytes()?.as_array()?);
                let ticket = Ticket { round, node, stage, turn, token, lease };
                let awaited =
                    fields.next().map_or(Some(Nodes::new()), |field| read_nodes(&field))?;
                Some(if kind == 0 { Self::Ticket(ticket) } else { Self::Ask(ticket, awaited) })
            }
            2 => Some(Self::Ack(round)),
            3 => {
                let (is_denied, is_mixed, highest) = (next()? != 0, next()? != 0, next()?);
                let (reached, missing) =
                    (read_nodes(&fields.next()?)?, read_nodes(&fields.next()?)?);
                Some(Self::Answer(round, Answer { is_denied, is_mixed, highest, reached, missing }))
            }
            _ => None,
        }
    }

    /// Sends it to a peer, also if the send queue is full: these messages are small, and a lost one would delay a lock.
    pub(super) fn send(&self, cx: &mut Cx<'_>, peer: NodeId) {
        let head =
            |kind, round: &Round| vec![LOCKS, kind, round.lock, round.instance, round.number];
        let (numbers, binaries) = match self {
            Self::Ticket(ticket) | Self::Ask(ticket, _) => {
                let mut numbers = head(u64::from(matches!(self, Self::Ask(..))), &ticket.round);
                numbers.extend([
                    ticket.stage as u64,
                    ticket.turn,
                    ticket.token,
                    ticket.lease.as_millis() as u64,
                ]);
                let mut binaries = vec![ticket.node.to_bytes().to_vec()];
                if let Self::Ask(_, awaited) = self {
                    binaries.push(write_nodes(awaited));
                }
                (numbers, binaries)
            }
            Self::Ack(round) => (head(2, round), Vec::new()),
            Self::Answer(round, answer) => {
                let mut numbers = head(3, round);
                numbers.extend([answer.is_denied.into(), answer.is_mixed.into(), answer.highest]);
                (numbers, vec![write_nodes(&answer.reached), write_nodes(&answer.missing)])
            }
            Self::Goodbye(peers) => (vec![LOCKS, 4], vec![write_nodes(peers)]),
        };
        let (now, packets) = (cx.now(), numbers.len() + binaries.len());
        let Some(link) = cx.mesh().link_to(peer) else { return };
        let Some(mut writer) = cx.mesh().begin_whisper(now, link, packets, 128) else { return };
        for number in numbers {
            writer.unsigned(number);
        }
        for bytes in binaries {
            writer.binary(&bytes);
        }
        // Only limits far below the default refuse it.
        let _ = cx.mesh().finish_whisper(now, link, writer);
    }
}

fn read_nodes(element: &Element<'_>) -> Option<Nodes> {
    let (nodes, rest) = element.text_bytes()?.as_chunks();
    (rest.is_empty() && nodes.len() <= MAX_NODES)
        .then(|| nodes.iter().copied().map(u64::from_be_bytes).collect())
}

fn write_nodes(nodes: &Nodes) -> Vec<u8> {
    nodes.iter().take(MAX_NODES).flat_map(|node| node.to_be_bytes()).collect()
}
