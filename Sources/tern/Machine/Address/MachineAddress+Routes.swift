// Asks the kernel from which address it reaches another machine, and checks a new cluster's ranges against this
// machine's networks.
import API
import CLinux
import Glibc
import KernelNetwork
import NIOCore
import Operations
import Program

extension MachineAddress {
    /// The source address of packets to `peer`; nil without a route. Connecting a UDP socket sends nothing.
    static func source(towards peer: IPAddress) -> IPAddress? {
        let descriptor: Int32 = socket(peer.isV4 ? AF_INET : AF_INET6, Int32(SOCK_DGRAM.rawValue), 0)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        guard case .success(let target) = Result(catching: { try SocketAddress(ipAddress: "\(peer)", port: 6443) }),
            target.withSockAddr({ connect(descriptor, $0, socklen_t($1)) }) == 0
        else { return nil }
        var (storage, size): (sockaddr_storage, socklen_t) = (.init(), socklen_t(MemoryLayout<sockaddr_storage>.size))
        return withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                getsockname(descriptor, $0, &size) == 0 ? address($0) : nil
            }
        }
    }

    /// Throws if the range of pods or Services overlaps the other or a network of this machine. `flags` are those of the master.
    package static func requireSeparateRanges(_ flags: ServiceFlags) throws {
        let defaults: ClusterSettings = ClusterSettings()
        let ranges: [(flag: String, text: String)] = [
            ("--cluster-cidr", defaults.podNetwork), ("--service-cluster-ip-range", defaults.serviceNetwork)
        ].map { ($0, flags[$0] ?? $1) }
        let (pods, services): ([CIDR], [CIDR]) = (CIDR.list(ranges[0].text) ?? [], CIDR.list(ranges[1].text) ?? [])
        if let shared = pods.first(where: { services.contains(where: $0.overlaps) }) {
            throw CommandFailure("the pods' range \(shared) overlaps that of the Services, \(ranges[1].text)")
        }
        for (flag, text) in ranges {
            guard let overlap = try overlap(with: text) else { continue }
            throw CommandFailure(
                "\(overlap). A cluster's ranges never change, so choose another now: "
                    + "add '-- \(flag) RANGE' to this command")
        }
    }

    /// Describes a network of this machine that one of the cluster's `ranges` overlaps.
    package static func overlap(with ranges: String) throws -> String? {
        let own: AddressChoice = try choice(excluding: [])
        for range in CIDR.list(ranges) ?? [] {
            guard let taken = own.network(hiddenBy: range, routed: try LocalAddresses.routed(range.family)) else {
                continue
            }
            return "the cluster's range \(range) overlaps the network \(taken.network) of the device \(taken.interface)"
        }
        return nil
    }
}
