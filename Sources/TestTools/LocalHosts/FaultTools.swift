// Finds the tools that some faults of a development cluster need. Hosts share the kernel's clock, so a master
// with one of its own runs with libfaketime.
import ChaosCore
import System

package enum FaultTools {
    /// The library that gives programs a wall clock of their own; a file of the host sets it.
    private static let clockLibrary: String = "/usr/lib/\(machine)-linux-gnu/faketime/libfaketimeMT.so.1"

    /// Has the difference to the true time. A host loses it when it stops.
    package static let clockFile: String = "/run/faketimerc"

    /// The environment of a host with a clock of its own.
    package static let clockVariables: [String: String] = [
        "LD_PRELOAD": clockLibrary, "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_CACHE_DURATION": "1",
        "FAKETIME_TIMESTAMP_FILE": clockFile
    ]

    package static var hasDisks: Bool { Files.exists("/dev/loop-control") && Subprocess.find("mkfs.ext4") != nil }

    /// Names what this machine lacks for the kind. A power cut does without a small disk.
    package static func need(of kind: FaultKind) -> String? {
        if kind == .clock, !Files.exists(clockLibrary) { return "the package faketime" }
        return kind.needsDisk && kind != .power && !hasDisks ? "loop devices and mkfs.ext4" : nil
    }

    /// The name of a worker's port on the second bridge, which `chaos` makes for its load balancer.
    package static func publicPort(_ worker: String) -> String { "\(worker)-public" }

    #if arch(arm64)
        private static let machine: String = "aarch64"
    #else
        private static let machine: String = "x86_64"
    #endif
}
