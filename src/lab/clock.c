// Advances one process's wall clock by the number of seconds in the file $HOME/ahead_s. build.rs
// compiles this library, and the lab loads it with LD_PRELOAD. $CLOCK_HOME overrides $HOME.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

// Keeps $CLOCK_HOME open, which shows that this program reads the clock through this library.
static void show_use(const char *home) {
    static int is_shown;
    if (home && !__atomic_exchange_n(&is_shown, 1, __ATOMIC_RELAXED)) open(home, O_RDONLY | O_CLOEXEC);
}

static time_t ahead_s(void) {
    char path[4096] = "", text[16] = "";
    const char *home = getenv("CLOCK_HOME");
    show_use(home);
    if (!home) home = getenv("HOME");
    if (!home || strlen(home) > 4000) return 0;
    strcat(strcpy(path, home), "/ahead_s");
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return 0;
    ssize_t length = read(file, text, sizeof text - 1);
    close(file);
    return length > 0 ? atol(text) : 0;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    int failed = syscall(SYS_clock_gettime, clock, now);
    // The file may not exist, and callers such as MariaDB's client read errno after the clock.
    int error = errno;
    if (!failed && clock == CLOCK_REALTIME) now->tv_sec += ahead_s();
    errno = error;
    return failed;
}

int gettimeofday(struct timeval *now, void *zone) {
    (void)zone;
    struct timespec precise;
    clock_gettime(CLOCK_REALTIME, &precise);
    now->tv_sec = precise.tv_sec;
    now->tv_usec = precise.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *at) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return at ? (*at = now.tv_sec) : now.tv_sec;
}

// A program computes the deadline of a wait from the advanced clock, but the kernel compares it with the
// real one. Without these corrections, every such wait would last longer by the advance.
static struct timespec real_deadline(const struct timespec *deadline) {
    int error = errno;
    struct timespec real = {.tv_sec = deadline->tv_sec - ahead_s(), .tv_nsec = deadline->tv_nsec};
    errno = error;
    return real;
}

int sem_timedwait(sem_t *semaphore, const struct timespec *deadline) {
    struct timespec real = real_deadline(deadline);
    return sem_clockwait(semaphore, CLOCK_REALTIME, &real);
}

int pthread_mutex_timedlock(pthread_mutex_t *mutex, const struct timespec *deadline) {
    struct timespec real = real_deadline(deadline);
    return pthread_mutex_clocklock(mutex, CLOCK_REALTIME, &real);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
    // A condition variable does not reveal its clock. The monotonic one counts from the boot, and
    // would need 31 years to reach this time.
    const time_t wall_clock_min_s = 1000000000;
    if (deadline->tv_sec < wall_clock_min_s) return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, deadline);

    struct timespec real = real_deadline(deadline);
    return pthread_cond_clockwait(condition, mutex, CLOCK_REALTIME, &real);
}
