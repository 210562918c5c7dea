// Makes a test's randomness, time of day and number of CPUs functions of TESTS_SEED.
//
// The script `replay` preloads this library into one test process. Every key that the process
// generates is predictable, so never link or preload it anywhere else.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <sched.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// 2027-01-01. The seed chooses a time on that day.
static const time_t MIDNIGHT = 1798761600;

static uint64_t seed;
static long (*system_syscall)(long, ...);
static int (*system_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void start(void) {
    const char *text = getenv("TESTS_SEED");
    seed = text ? strtoull(text, NULL, 10) : 0;
    system_syscall = dlsym(RTLD_NEXT, "syscall");
    system_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    // Programs that the test starts get real randomness.
    unsetenv("LD_PRELOAD");
}

// SplitMix64.
static uint64_t next(uint64_t *state) {
    uint64_t mixed = *state += 0x9e3779b97f4a7c15;
    mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9;
    mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
    return mixed ^ (mixed >> 31);
}

// Each thread has its own stream, so that the harness's thread cannot shift that of the test.
ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
    static atomic_uint_fast64_t threads;
    static _Thread_local uint64_t state;
    (void)flags;
    if (!state) {
        uint64_t first = seed;
        uint64_t thread = system_syscall(SYS_gettid) == getpid() ? 0 : ++threads;
        state = next(&first) ^ (next(&thread) << 1);
    }
    for (size_t n = 0; n < length; n++) ((unsigned char *)buffer)[n] = next(&state);
    return length;
}

// Older versions of the `getrandom` crate bypass the function above.
long syscall(long number, ...) {
    long argument[6];
    va_list list;
    va_start(list, number);
    for (int n = 0; n < 6; n++) argument[n] = va_arg(list, long);
    va_end(list);
    if (number == SYS_getrandom) return getrandom((void *)argument[0], argument[1], 0);
    return system_syscall(number, argument[0], argument[1], argument[2], argument[3], argument[4], argument[5]);
}

// The time of day stands still. Virtual hosts add Tokio's time to it.
int clock_gettime(clockid_t clock, struct timespec *time) {
    if (clock != CLOCK_REALTIME) return system_clock_gettime(clock, time);
    uint64_t state = ~seed;
    time->tv_sec = MIDNIGHT + next(&state) % 86400;
    time->tv_nsec = next(&state) % 1000000000;
    return 0;
}

// The order of a concurrent map depends on the number of CPUs, so every machine reports one.
int sched_getaffinity(pid_t process, size_t size, cpu_set_t *cpus) {
    (void)process;
    CPU_ZERO_S(size, cpus);
    CPU_SET_S(0, size, cpus);
    return 0;
}
