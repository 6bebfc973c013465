// A worker's part in fencing. Each renewal of its Lease prolongs its permit. Without masters it asks its witnesses
// whether they have lost them too, and answers the same question of others.
import API
import Logging
import Synchronization
import System

package final class FenceAgent: Sendable {
    package struct Witness: Sendable, Hashable {
        package let name: String
        package let host: String
        package let port: Int

        fileprivate init?(_ node: JSON) {
            let addresses: [JSON] = node["status", "addresses"]?.elements ?? []
            let ready: JSON? = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
            guard let status = ready?["status"], status != "Unknown",
                let host = addresses.first(where: { $0["type"] == "InternalIP" })?["address"]?.string
            else { return nil }
            (name, self.host) = (node.name, host)
            port = Int(node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int ?? 10250)
        }
    }

    /// One write of the Lease.
    package struct Renewal: Sendable {
        fileprivate let began: Int64
        fileprivate let witnesses: [Witness]
    }

    private struct State {
        var permit: FencePermit = FencePermit()
        /// The witnesses of the next renewal.
        var chosen: [Witness] = []
        /// Each list that the stored Lease may have, since a write without an answer may have taken effect.
        var declared: Set<[Witness]> = []
        /// The UID of the Lease, and the pods that were seen to exist since it does.
        var lease: String?
        var confirmed: Set<String> = []
        var testimony: UInt64 = .random(in: 0 ... .max)
        var lastContact: Int64 = Clock.sinceBoot()
        /// The Lease's version after the last renewal.
        var acknowledged: Int64?
        var doubt: RollbackDoubt?

        var hasLostMasters: Bool { Clock.sinceBoot() - lastContact > FenceTerms.contactMax }
    }

    private static let candidatesMax: Int = 100

    private let node: String
    private let logger: Logger
    private let publish: @Sendable (FencePermit) -> Void
    private let state: Mutex<State> = Mutex(State())

    /// `publish` hands each new permit to the guard, which enforces it.
    package init(node: String, logger: Logger, publish: @escaping @Sendable (FencePermit) -> Void) {
        (self.node, self.logger, self.publish) = (node, logger, publish)
    }

    package func allows(_ uid: String) -> Bool { state.withLock { $0.permit.allows(uid, now: Clock.sinceBoot()) } }

    package var hasFreshPermit: Bool { state.withLock { $0.permit.isFresh(at: Clock.sinceBoot()) } }

    /// Whether the permit has ended: the worker has lost the masters, and its witnesses have not.
    package var isCutOff: Bool { state.withLock { $0.lease != nil && $0.permit.end <= Clock.sinceBoot() } }

    /// A Lease that went with its Node has taken the list of fenced pods with it. So each pod is looked up once under
    /// each Lease. A restore deletes the Lease too. Returns false before the first renewal. Throws if the pod is gone,
    /// while a node has not reported since a restore, or while the store may have gone back.
    package func confirm(_ pod: JSON, _ client: any ObjectClient) async throws(StatusError) -> Bool {
        if state.withLock({ $0.confirmed.contains(pod.uid) }) { return true }
        guard let lease = state.withLock({ $0.lease }) else { return false }
        let stored: JSON = try await client.get(.pods, namespace: pod.namespace, name: pod.name)
        guard stored.uid == pod.uid, FenceReport.belongs(stored, to: node) else {
            throw Status.notFound(.pods, pod.name)
        }
        try await FenceReport.requireAll(client)
        try await requireNoDoubt(client)
        return state.withLock { state in
            if state.lease == lease { state.confirmed.insert(pod.uid) }
            return state.lease == lease
        }
    }

    /// The pod may have come from a store that went back after the last renewal, so this reads the Lease.
    private func requireNoDoubt(_ client: any ObjectClient) async throws(StatusError) {
        let acknowledged: Int64? = state.withLock { $0.acknowledged }
        do throws(StatusError) {
            examine(try await client.get(.leases, namespace: "kube-node-lease", name: node), acknowledged)
        } catch { if !error.isNotFound { throw error } }
        guard state.withLock({ $0.doubt?.holdsStarts(at: Clock.sinceBoot()) }) == true else { return }
        let message: String = "the masters' record of this node was old, so another node may still run the pod"
        throw Status.failure("Fencing", "\(message); it starts within a minute", code: 409)
    }

    /// Takes the stored Lease, after a renewal has failed on it.
    package func didFind(_ lease: JSON) { examine(lease, state.withLock { $0.acknowledged }) }

    private func examine(_ lease: JSON, _ acknowledged: Int64?) {
        guard
            let doubt = RollbackDoubt(lease, acknowledged: acknowledged, now: Clock.sinceBoot(), wallTime: Clock.now())
        else { return }
        state.withLock { ($0.doubt, $0.confirmed) = (doubt, []) }
        logger.notice("fencing: the masters' record of this node is old, so fenced pods wait before they start")
    }

    private func sweep(_ client: any ObjectClient, _ running: @Sendable () throws -> [String]) async {
        guard let doubt = state.withLock({ $0.doubt }), doubt.strays != [] else { return }
        do {
            let strays: [String] = try await FenceReport.strays(among: try running(), on: node, client)
            state.withLock { $0.doubt?.strays = Set(strays) }
        } catch { logger.info("fencing: the node cannot compare its pods with the masters' record: \(error)") }
    }

    package func forget(_ uid: String) { state.withLock { _ = $0.confirmed.remove(uid) } }

    package func willRenew(_ lease: inout JSON) -> Renewal {
        state.withLock { state in
            let witnesses: [Witness] = state.chosen
            state.declared.insert(witnesses)
            lease[note: .witnesses] = witnesses.map(\.name)
            lease[note: .testimony] = [String(state.testimony, radix: 16)]
            let now: Int64 = Clock.sinceBoot()
            // A snapshot from the time of this worker's absence has its last renewal, but not the move of its pods.
            if state.lease != nil, now >= state.permit.end, now - state.lastContact > FenceTerms.wait {
                (state.doubt, state.confirmed) = (RollbackDoubt(since: now), [])
            }
            lease[note: .doubt] = state.doubt?.holdsStarts(at: now) == true ? ["true"] : nil
            return Renewal(began: Clock.sinceBoot(), witnesses: witnesses)
        }
    }

    package func didRenew(_ renewal: Renewal, stored: JSON) {
        state.withLock { state in
            (state.declared, state.lastContact) = ([renewal.witnesses], Clock.sinceBoot())
            if state.lease != stored.uid { (state.lease, state.confirmed) = (stored.uid, []) }
            state.permit.fenced = Set(stored[note: .fenced] ?? [])
            state.acknowledged = Int64(stored.resourceVersion)
            prolong(&state, from: renewal.began)
        }
    }

    /// Whether this worker has lost the masters too.
    package func vouch() -> Bool {
        state.withLock { state in
            guard state.hasLostMasters else { return false }
            state.testimony &+= 1
            return true
        }
    }

    /// Runs until the task is cancelled. `ask` must return within a few seconds.
    package func run(_ client: any ObjectClient, ask: @escaping @Sendable (Witness) async -> Bool) async {
        async let choosing: Void = keepChoosing(client)
        repeat { await collectVouches(ask) } while await pause(seconds: 1)
        await choosing
    }

    /// Sends a `FenceReport` under each new Lease, until the task is cancelled. `running` returns the UIDs of the fenced
    /// pods that may have processes or mounts here.
    package func keepReporting(_ client: any ObjectClient, running: @Sendable () throws -> [String]) async {
        var reported: String?
        var lastObstacle: String = ""
        repeat {
            await sweep(client, running)
            guard let lease = state.withLock({ $0.lease }), lease != reported else { continue }
            var obstacle: String = ""
            do {
                let strays: [String] = try await FenceReport.send(node: node, running: try running(), client)
                if !strays.isEmpty { obstacle = "these pods have yet to stop: \(strays.joined(separator: " "))" }
            } catch { obstacle = "\(error)" }
            if obstacle.isEmpty {
                reported = lease
            } else if obstacle != lastObstacle {
                logger.notice("fencing: the node cannot report what it runs: \(obstacle)")
            }
            lastObstacle = obstacle
        } while await pause(seconds: 1)
    }

    private func prolong(_ state: inout State, from began: Int64) {
        state.permit.end = max(state.permit.end, min(began + FenceTerms.permit, state.doubt?.permitEndMax ?? .max))
        state.permit.fenced.formUnion(state.doubt?.doomed(at: Clock.sinceBoot()) ?? [])
        publish(state.permit)
    }

    private func collectVouches(_ ask: @escaping @Sendable (Witness) async -> Bool) async {
        let began: Int64 = Clock.sinceBoot()
        guard let lists = state.withLock({ $0.hasLostMasters && began < $0.permit.end ? $0.declared : nil }) else {
            return
        }
        let vouchers: Set<Witness?> = await withTaskGroup(of: Witness?.self) { group in
            for witness in Set(lists.joined()) { group.addTask { await ask(witness) ? witness : nil } }
            return await group.reduce(into: []) { $0.insert($1) }
        }
        state.withLock { state in
            // Once a permit has ended, only the masters know whether the pods were replaced.
            guard Clock.sinceBoot() < state.permit.end,
                state.declared.allSatisfy({ $0.count(where: vouchers.contains) >= FenceTerms.vouchers(of: $0.count) })
            else { return }
            prolong(&state, from: began)
        }
    }

    private func keepChoosing(_ client: any ObjectClient) async {
        let options: ListOptions = ListOptions(labelSelector: "\(FenceTerms.label)=true", limit: Self.candidatesMax)
        var seconds: Int = 1
        repeat {
            do throws(StatusError) {
                let all: [Witness] = try await client.list(.nodes, namespace: nil, options).items.compactMap(
                    Witness.init)
                // Machines with neighbouring names often fail together.
                let others: [Witness] = all.filter { $0.name != node }.sorted {
                    FNV.hash(($0.name + node).utf8) < FNV.hash(($1.name + node).utf8)
                }
                seconds = max(10, all.count)
                state.withLock { $0.chosen = Array(others.prefix(FenceTerms.witnessesMax)) }
            } catch { logger.info("fencing: the witnesses stay as they are: \(error.message)") }
        } while await pause(seconds: seconds)
    }

    private func pause(seconds: Int) async -> Bool {
        do { try await Task.sleep(for: .seconds(seconds)) } catch { return false }
        return true
    }
}
