//! Process resources: the allocator, thread counts and the open file limit.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The global allocator. Each record causes thousands of small allocations on several threads, which cost a third of the time
/// with the system allocator.
///
/// It is declared here so that tests also get it, optimised. Fuzzing uses the system allocator, by which libFuzzer measures
/// memory.
#[cfg(not(fuzzing))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The desired open file limit, the same as in the packaged service.
const OPEN_FILE_LIMIT: u64 = 65_536;

/// Returns the number of usable CPUs, but at most the larger of `cap` and `TOKIO_WORKER_THREADS`.
///
/// The allocator keeps memory per thread, and a pod without a CPU limit sees all 128 CPUs of its node. Per-CPU resources could
/// then exceed its memory limit.
pub fn cores(cap: usize) -> usize {
    capped(std::thread::available_parallelism().map_or(1, usize::from), cap, configured_threads())
}

/// Returns the number of runtime threads: `TOKIO_WORKER_THREADS` if set, or else [`cores`].
pub fn threads(cap: usize) -> usize {
    configured_threads().unwrap_or_else(|| cores(cap))
}

fn configured_threads() -> Option<usize> {
    std::env::var("TOKIO_WORKER_THREADS").ok()?.parse::<usize>().ok().filter(|threads| *threads > 0)
}

fn capped(processors: usize, cap: usize, configured: Option<usize>) -> usize {
    processors.min(cap.max(configured.unwrap_or(0)))
}

/// Makes the allocator return free memory to the OS after one second. The default of four keeps 30 MiB more under load.
pub fn give_memory_back_soon() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
}

/// Raises the soft limit on open files, up to the hard limit. Shells, systemd and container runtimes start processes with
/// 1,024, and idle client connections could starve the bus and the database.
pub fn allow_more_files() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(OPEN_FILE_LIMIT, |hard| hard.min(OPEN_FILE_LIMIT));
    if current.is_some_and(|soft| soft < wanted) {
        // `civilhub doctor` reports a limit that stays low.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_threads_raise_the_cap_only_up_to_the_cpu_count() {
        let configured = [None, Some(1), Some(16)];
        assert_eq!(configured.map(|configured| capped(128, 4, configured)), [4, 4, 16]);
        assert_eq!(configured.map(|configured| capped(2, 4, configured)), [2, 2, 2]);
    }

    #[test]
    fn raises_a_low_open_file_limit_and_keeps_a_high_one() {
        let maximum = getrlimit(Resource::Nofile).maximum;
        let hard = maximum.unwrap();
        for (soft, raised) in [(512, hard.min(OPEN_FILE_LIMIT)), (hard, hard)] {
            setrlimit(Resource::Nofile, Rlimit { current: Some(soft), maximum }).unwrap();
            allow_more_files();
            assert_eq!(getrlimit(Resource::Nofile), Rlimit { current: Some(raised), maximum });
        }
    }
}
