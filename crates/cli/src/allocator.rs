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
