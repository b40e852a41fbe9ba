//! What the parts of the state machine can do to the outside.

use std::time::Duration;

use rs2p_mesh::{Context, Protocol};

use crate::event::FilesEvent;

/// The protocol that hosts the parts. They name it by this trait, so that they do not depend on it.
pub(crate) trait Host: Protocol<Event = FilesEvent, Timer = ()> {}

impl<P: Protocol<Event = FilesEvent, Timer = ()>> Host for P {}

/// Timeouts are counted in ticks, so a clock that jumps or a machine that sleeps does not end a transfer.
pub(crate) const TICK: Duration = Duration::from_millis(250);

/// The number of ticks in a time.
pub(crate) const fn ticks(time: Duration) -> u64 {
    (time.as_millis() / TICK.as_millis()) as u64
}

/// Makes sure that another tick follows.
pub(crate) fn keep_ticking(cx: &mut Context<'_, impl Host>) {
    if cx.timer(()).is_none() {
        cx.set_timer((), TICK);
    }
}
