// Resolves a host name and keeps only the addresses of other machines. A proxy must not let its clients reach services
// that listen only locally, so it checks the resolved addresses and not the name.
import API
import CLinux
import Glibc

/// A name has no address.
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
            // The address follows the family, the port and, with IPv6, 4 more bytes.
            let (start, count) = entry.pointee.ai_family == AF_INET6 ? (8, 16) : (4, 4)
            return plain(Array(UnsafeRawBufferPointer(start: UnsafeRawPointer(address) + start, count: count)))
        }
    }

    /// An IPv4 address also when it is written as one of IPv6.
    private static func plain(_ bytes: [UInt8]) -> IPAddress? {
        let isMapped =
            bytes.count == 16 && bytes[..<10].allSatisfy { $0 == 0 }
            && [[0, 0], [255, 255]].contains(
                Array(bytes[10..<12]))
        return IPAddress(bytes: isMapped ? Array(bytes[12...]) : bytes)
    }

    /// The addresses that are neither special nor among `own`, the addresses of this machine.
    package static func among(_ all: [IPAddress], own: Set<IPAddress>) -> [IPAddress] {
        all.filter { !$0.isSpecial && !own.contains($0) }
    }
}
