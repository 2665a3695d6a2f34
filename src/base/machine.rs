//! What a process takes of its machine.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// A record is thousands of small allocations on several threads: a third of the time went into the system's allocator. It stands
/// here so that tests have it too, and optimised. libFuzzer counts memory by the system's.
#[cfg(not(fuzzing))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// As the service of the package has.
const FILES: u64 = 65_536;

/// The processors that this process may use, but no more than `most` unless the operator asks for more threads. The allocator keeps
/// memory for each thread, and a pod without a limit of CPU sees all 128 of its node: what is made for each would outgrow a limit of
/// memory that was set by the work.
pub fn cores(most: usize) -> usize {
    capped(std::thread::available_parallelism().map_or(1, usize::from), most, asked())
}

/// The threads of a runtime: as many as the operator asks for, else one for each of [`cores`].
pub fn threads(most: usize) -> usize {
    asked().unwrap_or_else(|| cores(most))
}

fn asked() -> Option<usize> {
    std::env::var("TOKIO_WORKER_THREADS").ok()?.parse::<usize>().ok().filter(|threads| *threads > 0)
}

fn capped(processors: usize, most: usize, asked: Option<usize>) -> usize {
    processors.min(most.max(asked.unwrap_or(0)))
}

/// Free memory goes back to the system after a second. The allocator would wait four, which under a load keeps 30 MiB more.
pub fn give_memory_back_soon() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
}

/// Lets this process open more files, as far as the hard limit allows. Shells, systemd and runtimes of containers start a process with
/// 1,024 and leave the rest to it; callers that keep their connections open would use up those that bus and store need.
pub fn allow_more_files() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(FILES, |hard| hard.min(FILES));
    if current.is_some_and(|soft| soft < wanted) {
        // The doctor tells of a limit that stays low.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_asks_for_more_threads_lifts_the_cap_of_a_large_machine_alone() {
        let asked = [None, Some(1), Some(16)];
        assert_eq!(asked.map(|asked| capped(128, 4, asked)), [4, 4, 16]);
        assert_eq!(asked.map(|asked| capped(2, 4, asked)), [2, 2, 2]);
    }

    #[test]
    fn a_low_limit_of_files_is_raised_and_a_high_one_stays() {
        let maximum = getrlimit(Resource::Nofile).maximum;
        let hard = maximum.unwrap();
        for (soft, raised) in [(512, hard.min(FILES)), (hard, hard)] {
            setrlimit(Resource::Nofile, Rlimit { current: Some(soft), maximum }).unwrap();
            allow_more_files();
            assert_eq!(getrlimit(Resource::Nofile), Rlimit { current: Some(raised), maximum });
        }
    }
}
