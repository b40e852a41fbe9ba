//! Names the host and the virtual time of each panic, also in tasks that no host owns.

use std::panic;
use std::sync::Once;

use super::process::Process;

#[expect(clippy::print_stderr, reason = "it is part of the panic's report")]
pub(super) fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let report = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            report(info);
            if let Some(process) = Process::current() {
                eprintln!("note: {process} in the simulation with the seed {}", process.world.seed);
            }
        }));
    });
}
