// Prevents a split brain after `tern member recover` (decision 0017). The recovered member remembers its old cluster
// ID, and tells every peer that connects with that ID that the cluster was replaced. A member that gets this notice
// from the address of one of its peers stops and does not start again. With TLS, the sender has proved that address
// with a certificate from the peer CA.
import Glibc
import KVCore
import System

/// The response to a hello that carries the ID of a replaced cluster.
package struct SupersededNotice: Hashable {
    private static let magic: UInt64 = 0x7465_726e_6b76_1003
    package var old: UInt64
    package var new: UInt64

    package init(old: UInt64, new: UInt64) {
        self.old = old
        self.new = new
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        for word in [Self.magic, PeerProtocol.version, old, new] { writer.put(fixed: word) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.fixed() == Self.magic, try reader.fixed() == PeerProtocol.version else { throw DecodeError() }
        old = try reader.fixed()
        new = try reader.fixed()
        guard reader.isAtEnd, old != new else { throw DecodeError() }
    }
}

/// The marker file that a member writes when it gets a `SupersededNotice`. The file keeps the member from starting
/// again, even if the recovered cluster is unreachable then.
package enum SupersededMark {
    package static let fileName = "superseded"

    /// Throws when this data belongs to a replaced cluster.
    static func throwIfPresent(_ directory: String) throws(ConfigurationError) {
        guard access("\(directory)/\(fileName)", F_OK) == 0 else { return }
        throw ConfigurationError(
            """
            the data in \(directory) are of a cluster that was given up: one of its members was recovered as another \
            cluster. Empty the directory and add this member to that one. Only if the recovered member is gone for \
            good: remove the file \(fileName) in it, and the old cluster goes on
            """)
    }

    /// Writes the mark durably.
    static func write(_ directory: String, by new: UInt64) throws(ConfigurationError) {
        let path = "\(directory)/\(fileName)"
        do throws(FileError) {
            try Files.write("by cluster \(String(new, radix: 16))\n", to: path, mode: 0o600, isDurable: true)
        } catch { throw ConfigurationError("\(error)") }
    }
}
