// A monotonic clock in seconds, for measuring durations.
import System

package enum MonotonicTime {
    package static func seconds() -> Double { Double(Clock.steady()) / 1e9 }
}
