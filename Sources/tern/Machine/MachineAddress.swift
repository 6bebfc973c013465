// This machine's name and address, which `tern init` and `tern join` use unless the operator gives others.
import API
import Glibc
import Network
import Operations
import Worker

enum MachineAddress {
    /// IFF_UP of netdevice(7).
    private static let isUp: UInt32 = 1

    /// Whether there is an IPv4 default route. `routes` is the content of `/proc/net/route`.
    static func hasDefaultRoute(_ routes: String) -> Bool {
        routes.split(separator: "\n").dropFirst().contains { line in
            let fields = line.split(whereSeparator: \.isWhitespace)
            return fields.count > 7 && fields[1] == "00000000" && fields[7] == "00000000"
        }
    }

    /// The machine's name in the cluster: the one that the operator gave, else its host name.
    static func name(_ given: String?) throws -> String {
        if let given { return try NodeName.ofMachine(given) }
        var buffer = [CChar](repeating: 0, count: 256)
        guard gethostname(&buffer, buffer.count - 1) == 0 else {
            throw CommandFailure("this machine's name cannot be read: use --name")
        }
        let text = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        return try NodeName.ofMachine(text)
    }

    /// Returns the given address after validating it. Without one, picks this machine's address that has a route to
    /// `other`, or else an address of `family`. Addresses in the ranges `inside` are skipped, because they belong to
    /// pods and Services.
    static func resolve(
        _ given: String?, towards other: String? = nil, family: IPFamily = .v4, outside inside: [CIDR] = []
    ) throws -> String {
        if let given {
            guard let address = IPAddress(given), !address.isUnspecified else {
                throw CommandFailure("--advertise-address must be an IP address, not '\(given)'")
            }
            return address.description
        }
        let choice = try choice(outside: inside)
        guard let address = choice.address(towards: try other.flatMap { try place($0) }, family: family) else {
            throw CommandFailure(
                "this machine has several addresses: name the one for the cluster, --advertise-address")
        }
        return address.description
    }

    static func choice(outside inside: [CIDR]) throws -> AddressChoice {
        let tableV6 = "/proc/net/ipv6_route"
        return AddressChoice(
            candidates: candidates().filter { one in !inside.contains { $0.contains(one.address) } },
            routes: try Files.text("/proc/net/route"),
            routesV6: Files.exists(tableV6) ? try Files.text(tableV6) : "")
    }

    static func place(_ host: String) throws -> IPAddress? {
        try IPAddress(host) ?? RemoteAddresses.resolve(host).first
    }

    private static func candidates() -> [AddressChoice.Candidate] {
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0 else { return [] }
        defer { freeifaddrs(first) }
        var found: [AddressChoice.Candidate] = []
        var next = first
        while let entry = next {
            next = entry.pointee.ifa_next
            guard entry.pointee.ifa_flags & isUp != 0, let address = address(entry.pointee.ifa_addr),
                let mask = self.address(entry.pointee.ifa_netmask),
                let network = CIDR(address, prefix: mask.number.nonzeroBitCount)
            else { continue }
            found.append(
                AddressChoice.Candidate(
                    interface: String(cString: entry.pointee.ifa_name), address: address, network: network))
        }
        return found
    }

    private static func address(_ pointer: UnsafeMutablePointer<sockaddr>?) -> IPAddress? {
        guard let pointer else { return nil }
        // The byte range of the address within `sockaddr_in` or `sockaddr_in6`; see ip(7) and ipv6(7).
        let place: Range<Int>
        switch pointer.pointee.sa_family {
        case sa_family_t(AF_INET): place = 4..<8
        case sa_family_t(AF_INET6): place = 8..<24
        default: return nil
        }
        return IPAddress(bytes: Array(UnsafeRawBufferPointer(start: pointer, count: place.upperBound)[place]))
    }
}
