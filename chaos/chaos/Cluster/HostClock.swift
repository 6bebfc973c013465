// Wall clocks of single hosts. Hosts share the kernel's clock, so that a master with one of its own runs with
// libfaketime.
import System

enum HostClock {
    /// The library that gives programs a wall clock of their own; a file of the host sets it.
    private static let library = "/usr/lib/\(machine)-linux-gnu/faketime/libfaketimeMT.so.1"
    static var isPossible: Bool { Files.exists(library) }

    /// For hosts that are started from now on (`TERN_HOST_VARIABLES`).
    static let variables = "LD_PRELOAD=\(library) FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1"

    #if arch(arm64)
        private static let machine = "aarch64"
    #else
        private static let machine = "x86_64"
    #endif
}
