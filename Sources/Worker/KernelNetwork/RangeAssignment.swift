// Decides which pod addresses a node has lost. A Node that is deleted and registered again may get other pod CIDRs, or
// none, while its pods still have addresses of the earlier ones. No I/O.
import API

/// The node's pod CIDRs, as the masters have stated them since the worker's start.
package enum RangeAssignment: Equatable, Sendable {
    /// No master has answered. Last known objects do not count, because the CIDRs may have changed since.
    case unknown
    case assigned([CIDR])
    /// The Node has no pod CIDR. It may get its earlier ones back, unless they are among those of other nodes.
    case pending(ofOthers: [CIDR])

    /// Whether a pod of this node must give up the address.
    package func excludes(_ address: IPAddress) -> Bool {
        switch self {
        case .unknown: false
        case .assigned(let own): own.contains { $0.family == address.family && !$0.contains(address) }
        case .pending(let others): others.contains { $0.contains(address) }
        }
    }
}
