//! The program's allocator, with which a node needs less CPU time than with the system's.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Call it before the first allocation.
///
/// mimalloc makes a large area writable at once. `ulimit -d` counts all of that, so a node would abort long before it
/// has reached the limits that it derives from that figure.
pub(crate) fn fit_to_limits() {
    #[cfg(unix)]
    {
        use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
        if getrlimit(Resource::RLIMIT_DATA).is_ok_and(|(limit, _)| limit != RLIM_INFINITY) {
            mimalloc::option_set(mimalloc::sys::mi_option_arena_eager_commit, 0);
        }
    }
}

/// Gives this process its parent's setting for transparent huge pages, which mimalloc has turned off before `main`.
pub(crate) fn restore_huge_pages() {
    #[cfg(target_os = "linux")]
    {
        let parent = std::fs::read_to_string(format!("/proc/{}/status", nix::unistd::getppid()));
        let is_off =
            parent.is_ok_and(|status| status.lines().any(|line| line == "THP_enabled:\t0"));
        // A system that refuses this has also refused mimalloc.
        let _ = nix::sys::prctl::set_thp_disable(is_off);
    }
}
