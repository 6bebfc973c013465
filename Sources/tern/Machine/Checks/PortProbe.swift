// Checks for `tern doctor` whether this machine can reach other machines' ports. A node is Ready as long as it reaches
// the masters, so no status reveals a firewall that blocks the opposite direction, or the tunnel between workers.
import API
import Glibc
import KernelNetwork
import NIOCore
import NIOPosix
import Operations

package enum PortProbe {
    private static let responseTimeoutSeconds: Int64 = 3
    /// The maximum number of nodes that are probed, since each probe needs a socket. Further nodes are skipped.
    private static let targetsMax = 500
    private static let kubeletPort = 10250

    /// A finding for each ready node whose kubelet this machine does not reach.
    package static func kubelets(of nodes: [JSON]) async -> [Finding] {
        let all = MachinePorts.kubelets(of: nodes)
        let unreachable = await unreachableIndices(all.map { ($0.host, $0.port) }).map { all[$0] }
        let firewall = unreachable.isEmpty ? nil : MachineFirewall.active()?.program
        return unreachable.map { MachinePorts.unreached(node: $0.node, port: $0.port, firewall: firewall) }
    }

    /// Connects to the other end of each tunnel of this worker. Without a tunnel there is no finding. `downRanges` has
    /// the pod ranges of machines that are known to be down, whose silence says nothing about a firewall.
    package static func overlay(except downRanges: [CIDR]) async throws -> [Finding] {
        // One route per other worker: `pods` is its pod CIDR, and `gateway` its address inside the tunnel.
        let ends = try Overlay.tunnelRoutes().filter { !downRanges.contains($0.pods) }
        guard !ends.isEmpty else { return [] }
        let unreachable = await unreachableIndices(ends.map { ($0.gateway.description, kubeletPort) }).map {
            ends[$0].pods
        }
        let firewall: MachinePorts.Firewall? = MachineFirewall.active()?.program
        return [MachinePorts.tunnel(silent: unreachable, firewall: firewall, isEncrypted: WireGuard.index() != nil)]
    }

    /// Probes the addresses concurrently, and returns the sorted indices of those that do not answer.
    private static func unreachableIndices(_ targets: [(host: String, port: Int)]) async -> [Int] {
        await withTaskGroup(of: Int?.self) { group in
            for (index, target) in targets.prefix(targetsMax).enumerated() {
                group.addTask { await isReachable(target.host, target.port) ? nil : index }
            }
            return await group.reduce(into: [Int?]()) { $0.append($1) }.compactMap(\.self).sorted()
        }
    }

    /// Whether the address answers a TCP connect. A refusal counts as an answer: no firewall dropped the packet, and
    /// the worker may just be starting.
    package static func isReachable(_ host: String, _ port: Int) async -> Bool {
        do {
            try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                .connectTimeout(.seconds(responseTimeoutSeconds))
                .connect(to: try SocketAddress(ipAddress: host, port: port)).get().close(promise: nil)
            return true
        } catch { return (error as? IOError)?.errnoCode == ECONNREFUSED }
    }
}
