// Sets up the pod network on this node. It writes the CNI configuration once the node has a pod CIDR, keeps the
// overlay's peers in sync with the Nodes, masquerades pod traffic that leaves the cluster, and blocks non-nodes from
// the tunnel. It restores any of this that another program removes.
import API
import Logging
import Network
import Proxy
import Synchronization

package final class NetworkAgent: Sendable {
    static let retryAfter: Duration = .seconds(1)
    /// How often the kernel is asked whether routes or devices have vanished.
    private static let lookEvery: Duration = .seconds(2)

    private let configuration: WorkerConfiguration
    private let client: any ObjectClient
    private let nodes: Informer<OverlayPeer>
    private let wake: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    /// The node's pod ranges: at most one per family, the primary family first.
    private let podRanges = Mutex<[CIDR]>([])
    /// The nodes whose packets the tunnel takes, and its number; nil until they are known.
    private let gate = Mutex<TunnelGate?>(nil)
    /// The devices through which pods of other nodes are reached.
    private let devices = Mutex<Set<UInt32>>([])
    /// One of them has lost something.
    private let isDamaged = Mutex(false)
    /// Why the overlay cannot be made.
    private let failure = Mutex<String?>(nil)
    /// The grace period before a missing overlay is reported. A NotReady node is removed from Services, and a renewed
    /// address is missing only briefly.
    private static let patienceNanoseconds: Int64 = 5_000_000_000
    private let troubleSince = Mutex<Int64?>(nil)
    private let logger: Logger

    package init(configuration: WorkerConfiguration, client: any ObjectClient, logger: Logger) {
        self.configuration = configuration
        self.client = client
        self.logger = logger
        let network = configuration.network
        // A range outside the cluster's own would draw other traffic into the overlay.
        nodes = Informer(client, InformerScope(.nodes)) { node in
            OverlayPeer(node).flatMap { peer in
                let ranges = peer.podNetworks.filter { network.families.contains($0.family) }
                return !ranges.isEmpty && ranges.allSatisfy(network.podNetworks.cover) ? peer : nil
            }
        }
        (wake, waker) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        nodes.onChange { [weak self] change in
            if case .updated(_, let old, let new) = change, old == new { return }
            self?.waker.yield()
        }
    }

    /// Takes the pod ranges that the API assigned to this node.
    func setPodRanges(_ texts: [String]) {
        let families = configuration.network.families
        let ranges = texts.compactMap { CIDR($0) }.filter { families.contains($0.family) }.firstOfEachFamily
        guard !ranges.isEmpty else { return }
        podRanges.withLock { $0 = ranges }
        waker.yield()
    }

    /// The reason why pods of other nodes cannot be reached from here; nil if they can, or soon will.
    package var problem: String? {
        let (found, now) = (trouble, Clock.steady())
        let since = troubleSince.withLock { since in
            since = found == nil ? nil : since ?? now
            return since
        }
        return since.map { now &- $0 >= Self.patienceNanoseconds } == true ? found : nil
    }

    private var trouble: String? {
        if let failure = failure.withLock({ $0 }) { return failure }
        guard let address = configuration.network.tunnelAddresses.first else { return nil }
        do throws(NetlinkError) {
            return try LocalAddresses.all().contains(address) ? nil : "this machine has no address \(address) any more"
        } catch { return "\(error)" }
    }

    /// The pod ranges that the kubelet reported, plus that of a second family as soon as the node list shows it. The
    /// kubelet rereads its Node only with its next status report, and pods that start before then would lack an
    /// address.
    private var ranges: [CIDR] {
        let told = podRanges.withLock { $0 }
        let families = configuration.network.families
        let listed = (nodes.get(configuration.name)?.podNetworks ?? []).filter { families.contains($0.family) }
        return !told.isEmpty && listed.starts(with: told) ? listed : told
    }

    /// Makes the tables again, since another program may have removed them.
    package func repair() throws {
        try NFTables().run(
            configuration.network.podNetworks.map(Self.masqueradeScript).joined()
                + tunnelScript(gate.withLock { $0 }))
    }

    /// Runs until the task is cancelled; device and routes stay, so that pods keep their network while the worker
    /// restarts.
    package func run() async {
        await nodes.startAndSync()
        waker.yield()
        async let watching: Void = watchLosses()
        var (overlay, ranges): (Overlay?, [CIDR]) = (nil, [])
        for await _ in wake {
            if Task.isCancelled { break }
            do {
                try update(&overlay, &ranges)
                if let number = overlay?.tunnelNumber { try await tell(number) }
            } catch {
                logger.error("network: \(error)")
                do { try await Task.sleep(for: Self.retryAfter) } catch { break }
                waker.yield()
            }
        }
        nodes.stop()
        await watching
    }

    /// Updates the kernel's state to match the node list. `ranges` are this node's pod ranges for which the overlay was
    /// created.
    private func update(_ overlay: inout Overlay?, _ ranges: inout [CIDR]) throws {
        if isGone(overlay) { (overlay, ranges) = (nil, []) }
        // A node that was deleted and registered again has another range.
        let present = self.ranges
        if !present.isEmpty, present != ranges {
            do { overlay = try begin(present) } catch {
                // The set-up is uncertain now: it is done again, also for the former ranges.
                ranges = []
                failure.withLock { $0 = "\(error)" }
                throw error
            }
            ranges = present
        }
        failure.withLock { $0 = nil }
        guard let overlay else { return }
        let outcome = Result { try overlay.reconcile(nodes.all) }
        try guardTunnel(overlay)
        try outcome.get()
    }

    /// Restores vanished routes and entries. Returns true if the overlay has to be recreated.
    private func isGone(_ overlay: Overlay?) -> Bool {
        let isLost = isDamaged.withLock { damaged in
            defer { damaged = false }
            return damaged
        }
        guard isLost, let overlay else { return false }
        do {
            let state = try overlay.restore()
            if state != .whole { logger.notice("another program removed the way to other nodes' pods; it is restored") }
            return state == .gone
        } catch {
            // A failure for one node must not block the changes for all others; that node may have left by now.
            logger.warning("the way to other nodes' pods is made anew: \(error)")
            return true
        }
    }

    private func watchLosses() async {
        do {
            let losses = try LinkLosses()
            while !Task.isCancelled {
                try await Task.sleep(for: Self.lookEvery)
                guard losses.happened(on: devices.withLock { $0 }) else { continue }
                isDamaged.withLock { $0 = true }
                waker.yield()
            }
        } catch is CancellationError {
            return
        } catch {
            logger.error("routes that vanish come back only when the worker starts again: \(error)")
        }
    }

    /// Tells the other workers the number of this node's tunnel, where it is not the usual one.
    private func tell(_ number: UInt32) async throws(StatusError) {
        guard let listed = nodes.get(configuration.name), listed.tunnelNumber != number else { return }
        let value: JSON = number == OverlayPeer.usualTunnelNumber ? .null : .string("\(number)")
        _ = try await client.patch(
            .nodes, namespace: nil, name: configuration.name, subresource: nil, type: .merge,
            ["metadata": ["annotations": .object([OverlayPeer.tunnelAnnotation: value])]])
    }

    /// The addresses that may send into the tunnel, and its number.
    private struct TunnelGate: Equatable {
        var peers: Set<IPAddress>
        var number: UInt32
    }

    private func guardTunnel(_ overlay: Overlay) throws {
        guard let peers = overlay.tunnelPeers, let number = overlay.tunnelNumber else { return }
        let wanted = TunnelGate(peers: peers, number: number)
        guard wanted != gate.withLock({ $0 }) else { return }
        try NFTables().run(tunnelScript(wanted))
        gate.withLock { $0 = wanted }
    }

    private func tunnelScript(_ gate: TunnelGate?) -> String {
        guard let gate, let outer = configuration.network.tunnelAddresses.first?.family else { return "" }
        return Self.tunnelScript(gate.peers, outer, others: configuration.tunnelSources, number: gate.number)
    }

    private func begin(_ ranges: [CIDR]) throws -> Overlay {
        let addresses = configuration.network.tunnelAddresses
        guard let me = OverlayPeer(node: configuration.name, podNetworks: ranges, addresses: addresses) else {
            throw WorkerError("the node has no address")
        }
        let overlay = try Overlay(me: me, backend: configuration.overlay, number: configuration.tunnelNumber)
        devices.withLock { $0 = Set(overlay.devices.values) }
        if let rival = overlay.rival, let number = overlay.tunnelNumber {
            logger.warning(
                """
                \(rival) has the number of the cluster's tunnels: this node takes packets with the number \(number), \
                which workers of earlier releases do not send
                """)
        }
        try repair()
        let text = CNIConfiguration.text(
            podNetworks: ranges, mtu: overlay.mtu, dataDirectory: "\(configuration.dataDirectory)/cni-addresses")
        try NetworkFile(logger: logger).write(text)
        let pods = ranges.map(\.description).joined(separator: ",")
        logger.info("network ready", metadata: ["pods": "\(pods)", "mtu": "\(overlay.mtu)"])
        return overlay
    }
}
