// The hard eviction thresholds: how much memory and disk must stay free. The defaults are those of Kubernetes on Linux.
import API

package struct EvictionThresholds: Sendable, Equatable {
    /// A threshold, as an absolute amount or as a percentage of the capacity.
    package enum Amount: Sendable, Equatable {
        /// An absolute amount: bytes, or a count for inodes and processes.
        case bytes(Int64)
        case percent(Double)

        package func value(forCapacity capacity: Int64) -> Int64 {
            switch self {
            case .bytes(let bytes): bytes
            case .percent(let percent): Int64(Double(capacity) * percent / 100)
            }
        }
    }

    /// The eviction signals. The raw values are their names in `--eviction-hard`.
    package enum Signal: String, Sendable, CaseIterable {
        case memory = "memory.available"
        case nodeFS = "nodefs.available"
        case nodeInodes = "nodefs.inodesFree"
        case imageFS = "imagefs.available"
        case imageInodes = "imagefs.inodesFree"
        case processes = "pid.available"

        /// The resource's name in eviction messages.
        package var resource: String {
            switch self {
            case .memory: "memory"
            case .nodeFS, .imageFS: "ephemeral-storage"
            case .nodeInodes, .imageInodes: "inodes"
            case .processes: "pids"
            }
        }
        package var condition: String {
            switch self {
            case .memory: "MemoryPressure"
            case .processes: "PIDPressure"
            default: "DiskPressure"
            }
        }
        /// Whether the signal concerns a disk, so that removing unused images could help.
        package var isDiskSignal: Bool { condition == "DiskPressure" }
    }

    package private(set) var amounts: [Signal: Amount] = [
        .memory: .bytes(100 << 20), .nodeFS: .percent(10), .nodeInodes: .percent(5), .imageFS: .percent(15),
        .imageInodes: .percent(5)
    ]

    package init() {}

    /// Parses a list such as `memory.available<100Mi,nodefs.available<10%`; nil if it is malformed. A signal that is
    /// not listed has no threshold, as in Kubernetes.
    package init?(_ text: String) {
        amounts = [:]
        for part in text.split(separator: ",") {
            let sides = part.split(separator: "<", omittingEmptySubsequences: false)
            guard sides.count == 2, let signal = Signal(rawValue: String(sides[0])) else { return nil }
            if sides[1].hasSuffix("%") {
                guard let percent = Double(sides[1].dropLast()), (0...100).contains(percent) else { return nil }
                amounts[signal] = .percent(percent)
            } else {
                guard let quantity = Quantity(String(sides[1])), !quantity.isNegative else { return nil }
                amounts[signal] = .bytes(quantity.value)
            }
        }
    }
}
