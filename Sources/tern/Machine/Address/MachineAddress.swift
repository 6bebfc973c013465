// This machine's name and address, which `tern init` and `tern join` use unless the operator gives others.
import API
import Glibc
import KernelNetwork
import NodeSetup
import Operations
import Program
import System

package enum MachineAddress {
    /// IFF_UP of netdevice(7).
    private static let upFlag: UInt32 = 1

    /// Whether there is an IPv4 default route. `routes` is the content of `/proc/net/route`.
    static func hasDefaultRoute(_ routes: String) -> Bool {
        routes.split(separator: "\n").dropFirst().contains { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            // Column 1 is the destination and column 7 the mask, both in hexadecimal.
            return fields.count > 7 && fields[1] == "00000000" && fields[7] == "00000000"
        }
    }

    /// The machine's name in the cluster: the one that the operator gave, else its host name.
    package static func name(_ requested: String?) throws -> String {
        if let requested { return try NodeName.normalizedMachineName(requested) }
        var buffer = [CChar](repeating: 0, count: 256)
        guard gethostname(&buffer, buffer.count - 1) == 0 else {
            throw CommandFailure("this machine's name cannot be read: use --name")
        }
        let text = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return try NodeName.normalizedMachineName(text)
    }

    /// Returns the given address after validating it. Without one, picks this machine's address that has a route to
    /// `peerHost`, or else an address of `family`. Addresses in `excludedRanges` are skipped, because they belong to
    /// pods and Services.
    package static func resolve(
        _ requested: String?, towards peerHost: String? = nil, family: IPFamily = .v4,
        excluding excludedRanges: [CIDR] = []
    ) throws -> String {
        if let requested {
            guard let address = IPAddress(requested), !address.isUnspecified else {
                throw CommandFailure("--advertise-address must be an IP address, not '\(requested)'")
            }
            return address.description
        }
        let choice = try choice(excluding: excludedRanges)
        let peer: IPAddress? = try peerHost.flatMap { try lookUp($0) }
        guard let address = choice.address(towards: peer, source: peer.flatMap(source), family: family) else {
            throw CommandFailure(
                "this machine has several addresses: name the one for the cluster, --advertise-address")
        }
        return address.description
    }

    /// This machine's addresses and routes, from which `AddressChoice` picks an address.
    package static func choice(excluding excludedRanges: [CIDR]) throws -> AddressChoice {
        let tableV6 = "/proc/net/ipv6_route"
        return AddressChoice(
            candidates: candidates().filter { candidate in !excludedRanges.contains { $0.contains(candidate.address) }
            },
            routes: try Files.text("/proc/net/route"),
            routesV6: Files.exists(tableV6) ? try Files.text(tableV6) : "")
    }

    /// Parses an IP address, or resolves a host name.
    static func lookUp(_ host: String) throws -> IPAddress? {
        try IPAddress(host) ?? RemoteAddresses.resolve(host).first
    }

    /// The addresses of all interfaces that are up.
    private static func candidates() -> [AddressChoice.Candidate] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0 else { return [] }
        defer { freeifaddrs(first) }
        var candidates: [AddressChoice.Candidate] = []
        var next = first
        while let entry = next {
            next = entry.pointee.ifa_next
            guard entry.pointee.ifa_flags & upFlag != 0, let address = address(entry.pointee.ifa_addr),
                let mask = self.address(entry.pointee.ifa_netmask),
                let network = CIDR(address, prefix: mask.number.nonzeroBitCount)
            else { continue }
            candidates.append(
                AddressChoice.Candidate(
                    interface: String(cString: entry.pointee.ifa_name), address: address, network: network))
        }
        return candidates
    }

    static func address(_ pointer: UnsafeMutablePointer<sockaddr>?) -> IPAddress? {
        guard let pointer else { return nil }
        // The byte range of the address within `sockaddr_in` or `sockaddr_in6`; see ip(7) and ipv6(7).
        let byteRange: Range<Int>
        switch UnsafeRawPointer(pointer).load(as: sa_family_t.self) {
        case sa_family_t(AF_INET): byteRange = 4..<8
        case sa_family_t(AF_INET6): byteRange = 8..<24
        default: return nil
        }
        return IPAddress(bytes: Array(UnsafeRawBufferPointer(start: pointer, count: byteRange.upperBound)[byteRange]))
    }
}

extension MachineAddress {
    /// Whether this machine has the address. A host name counts as local.
    package static func isLocal(_ address: String) throws -> Bool {
        guard let address = IPAddress(address) else { return true }
        return try address.isLoopback || LocalAddresses.all().contains(address)
    }

    /// Describes the problem if this machine no longer has its master's address. Returns nil if the machine has the
    /// address, or if the address is a host name. Behind NAT the mismatch is harmless, as long as the master is
    /// reachable at that address.
    package static func problem(ofMaster address: String) throws -> (trouble: String, remedy: String)? {
        guard let parsed = IPAddress(address), try !isLocal(address) else { return nil }
        let newAddress: String
        do { newAddress = try resolve(nil, family: parsed.family) } catch is CommandFailure { newAddress = "NEW" }
        return (
            "this machine has no address \(address), by which the others know its master",
            "if the address has changed: tern init --advertise-address \(newAddress)"
        )
    }
}
