// A Node tells the others the public key of its WireGuard tunnel, and how far its switch has come. No I/O.
import API
import System

/// A public key of WireGuard, in Base64.
package struct TunnelKey: Hashable, Sendable, CustomStringConvertible {
    package let description: String

    /// nil unless the text has 32 bytes in the spelling that `wg` prints.
    package init?(_ text: some StringProtocol) {
        guard let bytes = Base64.bytes(String(text)), bytes.count == 32, Base64.encode(bytes) == text else {
            return nil
        }
        description = String(text)
    }

    /// The address to which VXLAN packets for the key's node go inside the tunnel. IPv6 keeps only a packet for a
    /// link-local address on the device that its sender has named, and would route any other in clear text.
    func innerAddress(of node: IPAddress) -> IPAddress {
        node.family == .v4 ? node : IPAddress(v6: 0xfe80 << 112 | UInt128(FNV.hash(description.utf8)))
    }
}

package struct TunnelOffer: Hashable, Sendable {
    package enum Stage: String, Sendable {
        /// The worker has the flag, and still sends clear text to some node.
        case wanted
        /// The worker has the flag, and sends clear text to no node.
        case required
        /// The worker has lost the flag, and keeps the tunnel for nodes that have it.
        case ending
        /// The worker sends nothing through the tunnel, and keeps it for nodes that still do.
        case ended
    }

    package static let annotation: String = "tern.dev/wireguard"

    package var stage: Stage
    package var key: TunnelKey

    package init(_ stage: Stage, _ key: TunnelKey) { (self.stage, self.key) = (stage, key) }

    /// Reads `STAGE KEY`; nil for any other text.
    package init?(_ text: String) {
        let words: [Substring] = text.split(separator: " ")
        guard words.count == 2, let stage = Stage(rawValue: String(words[0])), let key = TunnelKey(words[1]) else {
            return nil
        }
        self.init(stage, key)
    }

    package var text: String { "\(stage.rawValue) \(key)" }

    /// Whether the worker runs with `--encrypt-pod-traffic`.
    var hasFlag: Bool { stage == .wanted || stage == .required }
}
