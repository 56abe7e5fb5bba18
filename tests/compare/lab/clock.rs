//! The adjustable wall clock that the lab gives to servers and adapters.

use std::path::Path;
use std::process::Command;

use flashlock_lab::Lab;

/// Waits for 200 ms in each way, and prints whether the wait timed out no earlier than that.
const WAITS: &str = r#"
import ctypes, errno, time
c = ctypes.CDLL(None)

def wait(clock, function, *objects):
    started = time.monotonic()
    deadline = (ctypes.c_long * 2)(*divmod(time.clock_gettime_ns(clock) + 200_000_000, 10**9))
    has_timed_out = function(*objects, deadline) in (-1, errno.ETIMEDOUT)
    print(has_timed_out and time.monotonic() - started >= 0.19)

semaphore, mutex, wall, monotonic, attributes = (ctypes.create_string_buffer(128) for _ in range(5))
c.sem_init(semaphore, 0, 0)
c.pthread_mutex_lock(mutex)
c.pthread_condattr_init(attributes)
c.pthread_condattr_setclock(attributes, time.CLOCK_MONOTONIC)
c.pthread_cond_init(monotonic, attributes)

wait(time.CLOCK_REALTIME, c.sem_timedwait, semaphore)
wait(time.CLOCK_REALTIME, c.pthread_mutex_timedlock, mutex)
wait(time.CLOCK_REALTIME, c.pthread_cond_timedwait, wall, mutex)
wait(time.CLOCK_MONOTONIC, c.pthread_cond_timedwait, monotonic, mutex)
"#;

#[tokio::test]
async fn a_wrong_clock_does_not_change_the_length_of_a_wait() {
    let (variable, library) = Lab::of_process().own_clock().unwrap();
    let home = Path::new(&library).parent().unwrap();
    for offset_s in ["3600", "-3600", "0"] {
        std::fs::write(home.join("ahead_s"), offset_s).unwrap();
        let output = Command::new("timeout")
            .args(["60", "env", &format!("{variable}={library}")])
            .args(["python3", "-c", WAITS])
            .env("CLOCK_HOME", home)
            .output()
            .unwrap();
        let results = String::from_utf8_lossy(&output.stdout);
        assert_eq!(results, "True\n".repeat(4), "{offset_s}: {output:?}");
    }
}
