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
    private static let checkInterval: Duration = .seconds(2)

    private let configuration: WorkerConfiguration
    private let client: any ObjectClient
    private let nodes: Informer<OverlayPeer>
    private let wake: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    /// The node's pod ranges: at most one per family, the primary family first.
    private let podRanges = Mutex<[CIDR]>([])
    /// The current filter for incoming VXLAN packets; nil until the peers are known.
    private let gate = Mutex<TunnelGate?>(nil)
    /// The devices through which pods of other nodes are reached.
    private let devices = Mutex<Set<UInt32>>([])
    /// Whether one of `devices` has lost a route or address, or has gone down.
    private let isDamaged = Mutex(false)
    /// The error from the last failed attempt to create the overlay.
    private let failure = Mutex<String?>(nil)
    /// How long a problem must last before it makes the node NotReady, which removes its pods from Services. An address
    /// that is being renewed is missing only briefly.
    private static let patienceNanoseconds: Int64 = 5_000_000_000
    private let troubleSince = Mutex<Int64?>(nil)
    private let logger: Logger

    package init(configuration: WorkerConfiguration, client: any ObjectClient, logger: Logger) {
        self.configuration = configuration
        self.client = client
        self.logger = logger
        let network = configuration.network
        // Ignore nodes with a pod CIDR outside the cluster's, because their routes would capture unrelated traffic.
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

    /// Sets the pod CIDRs that the API has assigned to this node.
    func setPodRanges(_ texts: [String]) {
        let families = configuration.network.families
        let ranges = texts.compactMap { CIDR($0) }.filter { families.contains($0.family) }.firstOfEachFamily
        guard !ranges.isEmpty else { return }
        podRanges.withLock { $0 = ranges }
        waker.yield()
    }

    /// The reason why pods on other nodes are unreachable, once it has lasted for `patienceNanoseconds`; otherwise nil.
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

    /// This node's pod CIDRs. They come from the kubelet, but a second family's CIDR is added as soon as the node
    /// informer sees it. The kubelet rereads its Node only with the next status report, and pods that start before then
    /// would lack an address.
    private var ranges: [CIDR] {
        let told = podRanges.withLock { $0 }
        let families = configuration.network.families
        let listed = (nodes.get(configuration.name)?.podNetworks ?? []).filter { families.contains($0.family) }
        return !told.isEmpty && listed.starts(with: told) ? listed : told
    }

    /// Rewrites the nftables tables, because another program may have removed them.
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
        // Recreate the overlay if the pod CIDRs have changed, as they do when the Node is deleted and registered again.
        let present = self.ranges
        if !present.isEmpty, present != ranges {
            do { overlay = try begin(present) } catch {
                // The setup may be half done, so redo it next time even if the CIDRs change back.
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
            // Recreate the overlay instead of retrying. The failing entry may be for a node that has left, and must not
            // block updates for the others.
            logger.warning("the way to other nodes' pods is made anew: \(error)")
            return true
        }
    }

    private func watchLosses() async {
        do {
            let losses = try LinkLosses()
            while !Task.isCancelled {
                try await Task.sleep(for: Self.checkInterval)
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

    /// Publishes this node's VNI in an annotation on its Node, or removes the annotation if the VNI is the default.
    private func tell(_ number: UInt32) async throws(StatusError) {
        guard let listed = nodes.get(configuration.name), listed.tunnelNumber != number else { return }
        let value: JSON = number == OverlayPeer.usualTunnelNumber ? .null : .string("\(number)")
        _ = try await client.patch(
            .nodes, namespace: nil, name: configuration.name, subresource: nil, type: .merge,
            ["metadata": ["annotations": .object([OverlayPeer.tunnelAnnotation: value])]])
    }

    /// The addresses that may send VXLAN packets to this node, and the VNI to which that applies.
    private struct TunnelGate: Equatable {
        var peers: Set<IPAddress>
        var number: UInt32
    }

    /// Updates the nftables table that restricts which addresses may send VXLAN packets to this node.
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

    /// Creates the overlay for these pod CIDRs, and writes the nftables tables and the CNI configuration.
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
