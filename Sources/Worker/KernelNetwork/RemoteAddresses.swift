// Resolves a host name and keeps only the addresses of other machines. A proxy must not let its clients reach services
// that listen only locally, so it checks the resolved addresses and not the name.
import API
import CLinux
import Glibc

/// A host name could not be resolved.
package struct UnknownHost: Error, CustomStringConvertible {
    package var description: String
}

package enum RemoteAddresses {
    /// All addresses of a host, as the machine's resolver orders them. Blocks.
    package static func resolve(_ host: String) throws(UnknownHost) -> [IPAddress] {
        var hints = addrinfo()
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = getaddrinfo(host, nil, &hints, &list)
        guard code == 0, let list else {
            throw UnknownHost(description: "\(host): \(String(cString: gai_strerror(code)))")
        }
        defer { freeaddrinfo(list) }
        return sequence(first: list) { $0.pointee.ai_next }.compactMap { entry in
            guard let address = entry.pointee.ai_addr else { return nil }
            // In `sockaddr_in` the address starts at byte 4, and in `sockaddr_in6` at byte 8.
            let (start, count) = entry.pointee.ai_family == AF_INET6 ? (8, 16) : (4, 4)
            return unmappedAddress(
                Array(UnsafeRawBufferPointer(start: UnsafeRawPointer(address) + start, count: count)))
        }
    }

    /// Creates an address from its bytes, converting an IPv4-mapped or IPv4-compatible IPv6 address to IPv4.
    private static func unmappedAddress(_ bytes: [UInt8]) -> IPAddress? {
        let isMapped =
            bytes.count == 16 && bytes[..<10].allSatisfy { $0 == 0 }
            && [[0, 0], [255, 255]].contains(
                Array(bytes[10..<12]))
        return IPAddress(bytes: isMapped ? Array(bytes[12...]) : bytes)
    }

    /// Filters out this machine's addresses (`own`) and special ones such as loopback, link-local and multicast.
    package static func excludingLocal(_ all: [IPAddress], own: Set<IPAddress>) -> [IPAddress] {
        all.filter { !$0.isSpecial && !own.contains($0) }
    }
}
