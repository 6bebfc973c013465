// The replacements for clocks, random bytes and Swift's global executor. Single-threaded by design.
#include "CVirtual.h"
#include <stddef.h>
#include <time.h>
#include <unistd.h>

#define SWIFT_CALL __attribute__((swiftcall))
static const int64_t second = 1000000000;
static int64_t steady_now;
static int64_t (*wall_ahead)(void);
static uint64_t random_state;
static virtual_enqueue take;

void virtual_set_time(int64_t steady) { steady_now = steady; }

void virtual_set_wall(int64_t (*ahead)(void)) { wall_ahead = ahead; }

int __wrap_clock_gettime(clockid_t clock, struct timespec *time) {
    int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    int64_t now = steady_now + (is_wall && wall_ahead ? wall_ahead() : 0);
    time->tv_sec = now / second;
    time->tv_nsec = now % second;
    return 0;
}

void virtual_seed(uint64_t seed) { random_state = seed; }

// SplitMix64.
void __wrap_swift_stdlib_random(void *buffer, size_t count) {
    uint64_t bits = 0;
    for (size_t i = 0; i < count; i++, bits >>= 8) {
        if (i % 8 == 0) {
            bits = random_state += 0x9e3779b97f4a7c15;
            bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
            bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
            bits ^= bits >> 31;
        }
        ((uint8_t *)buffer)[i] = (uint8_t)bits;
    }
}

// Swift's global executor hands every job to one of the next two functions, which would pass it to libdispatch.
SWIFT_CALL void __wrap_swift_dispatchEnqueueGlobal(void *job) { take(job, steady_now); }

SWIFT_CALL void __wrap_swift_dispatchEnqueueWithDeadline(
    _Bool is_global, long long seconds, long long nanoseconds, long long slack_seconds, long long slack_nanoseconds,
    int clock, void *job) {
    take(job, seconds >= INT64_MAX / second ? INT64_MAX : seconds * second + nanoseconds);
}

void virtual_take_jobs(virtual_enqueue enqueue) { take = enqueue; }

// An executor is two words; two zeros name the global one.
extern SWIFT_CALL void swift_job_run(void *job, void *identity, uintptr_t implementation);

void virtual_run(void *job) { swift_job_run(job, NULL, 0); }

int virtual_fork(void) { return fork(); }
