// The machine's clocks, in nanoseconds. Only code that does I/O reads them; pure logic gets the time as an argument.
import Glibc

package enum Clock {
    /// Wall-clock time since 1970, for timestamps. It may jump, so never use it for timeouts or durations.
    package static func now() -> Int64 { read(CLOCK_REALTIME) }

    /// Monotonic time: it never jumps and never goes back.
    package static func steady() -> Int64 { read(CLOCK_MONOTONIC) }

    /// The time since the machine booted. Unlike `steady`, it includes time in which the machine was suspended.
    package static func sinceBoot() -> Int64 { read(CLOCK_BOOTTIME) }

    /// Returns whole seconds since 1970 from the coarse clock, which is cheap to read but lags by a few milliseconds.
    /// It is used for the `Date` header of HTTP responses.
    package static func coarseSeconds() -> Int {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME_COARSE, &time)
        return time.tv_sec
    }

    private static func read(_ clock: clockid_t) -> Int64 {
        var time = timespec()
        clock_gettime(clock, &time)
        return Int64(time.tv_sec) &* 1_000_000_000 &+ Int64(time.tv_nsec)
    }
}
