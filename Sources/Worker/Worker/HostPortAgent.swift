// Keeps the kernel's host port table in sync with the kubelet's list. A refused update is logged and retried. The table
// stays when the worker stops, so that host ports work during a restart.
import API
import Logging
import Network
import Pods
import Proxy
import Synchronization

final class HostPortAgent: Sendable {
    static let retryAfter: Duration = .seconds(1)
    private let wanted = Mutex<[HostPort]?>(nil)
    private let mustRepair = Mutex(false)
    private let wake: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    private let families: [IPFamily]
    private let reserved: ReservedPlaces
    private let logger: Logger

    init(families: [IPFamily], reserved: ReservedPlaces, logger: Logger) {
        self.families = families
        self.reserved = reserved
        self.logger = logger
        (wake, waker) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    /// Replaces the list of host ports. The table is updated asynchronously.
    func set(_ ports: [HostPort]) {
        wanted.withLock { $0 = ports }
        waker.yield()
    }

    /// Requests a rewrite of the table, because another program may have removed it.
    func repair() {
        mustRepair.withLock { $0 = true }
        waker.yield()
    }

    /// Runs until the task is cancelled.
    func run() async {
        var applied: [HostPort]?
        for await _ in wake {
            let isRepair = mustRepair.withLock { must in
                defer { must = false }
                return must
            }
            guard let ports = wanted.withLock({ $0 }), ports != applied || isRepair else { continue }
            do {
                try apply(ports)
                applied = ports
            } catch {
                logger.error("host ports: \(error)")
                applied = nil
                do { try await Task.sleep(for: Self.retryAfter) } catch { return }
                waker.yield()
            }
        }
    }

    private func apply(_ ports: [HostPort]) throws {
        let rules = ports.compactMap(Self.rule)
        let scripts = families.map {
            HostPortScript.text(
                rules, family: $0, reserved: Array(reserved.addresses), ownPorts: Array(reserved.nodePorts))
        }
        try NFTables().run(scripts.joined())
        for rule in rules where rule.isOnLoopback { try openLoopback(to: rule.podAddress) }
        for family in families {
            var stale = StaleFlows()
            for rule in rules where rule.family == family { stale.add(rule) }
            ConnectionCleaner.run(stale, family, logger)
        }
    }

    /// Enables `route_localnet` on the pod's link, without which the kernel does not forward packets from 127.0.0.1.
    /// This is safe because `NodeTable` drops loopback packets that arrive from outside.
    private func openLoopback(to pod: IPAddress) throws {
        guard let device = try LocalAddresses.device(towards: pod) else { return }
        try KernelSetting("net/ipv4/conf/\(device)/route_localnet").set(1)
    }

    private static func rule(_ port: HostPort) -> HostPortRule? {
        HostPortRule(
            transport: port.transport, hostAddress: port.hostAddress, hostPort: port.hostPort,
            podAddress: port.podAddress, podPort: port.podPort)
    }
}
