// Gathers a master's `MasterOutcomes` for the rounds of its verdict. It counts real writes and pods. Only webhooks can
// stop writes without a trace on the masters, so the leader tries writes through them, as dry runs.
import API
import APIServer
import Controllers
import Health
import KVCore
import KVReplica
import Kinds
import LeaderWork
import LocalVolumes
import Logging
import MasterSetup
import Objects
import Synchronization

package final class OutcomeWatch: Sendable {
    /// The time between two trials while no write fails. Otherwise each round makes one.
    private static let trialInterval: Duration = .seconds(7)
    /// A worker's word about the other masters counts for so long. At first it may be older than this master's outage.
    private static let hearsay: Duration = .seconds(3)
    /// A master that has not served for so long has a finding of its own, which explains its failed writes.
    private static let outageMax: Duration = .seconds(5)
    /// A worker probes each master every second, and its node proxy restarts in less than this time.
    private static let probeSilenceMax: Duration = .seconds(8)
    /// A round reports at most so many kinds of writes, and nodes.
    private static let itemsMax: Int = 20
    private static let webhookKinds: [GroupVersionResource] = ["mutating", "validating"].map {
        GroupVersionResource("admissionregistration.k8s.io", "v1", "\($0)webhookconfigurations")
    }

    private struct State {
        var pods: PodWatch = PodWatch()
        /// The last round's findings about pods.
        var found: MasterOutcomes = MasterOutcomes()
        /// nil until this master's copy of the state is current.
        var unconfirmed: UnconfirmedNodes?
        var lowReserves: [TrialFailure] = []
        var triedAt: ContinuousClock.Instant?
        var openTrials: Int = 0
        var roundAt: ContinuousClock.Instant = .now
    }

    private let server: APIServer
    private let controllers: ControllerGroup
    private let replica: Replica
    private let probes: WorkerProbes
    private let workloads: WorkloadWatch
    private let reserves: MasterReserves
    private let startedAt: Double = Timestamp.nowSeconds()
    private let poolSize: Int?
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    package init(
        _ configuration: MasterConfiguration, _ server: APIServer, _ controllers: ControllerGroup, _ replica: Replica,
        _ probes: WorkerProbes, _ logger: Logger
    ) {
        self.probes = probes
        workloads = WorkloadWatch(controllers.caches)
        (self.server, self.controllers, self.replica, self.logger) = (server, controllers, replica, logger)
        poolSize = configuration.cloudAddresses.flatMap { StaticPoolProvider(pool: $0)?.size }
        reserves = MasterReserves(
            storeDirectory: replica.configuration.dataDirectory,
            services: ServiceNetwork(cidr: configuration.serviceNetwork, nodePorts: configuration.nodePorts),
            logger: logger)
    }

    /// Whether the next round should come soon.
    var isSuspicious: Bool {
        let low: [TrialFailure] = reserves.low.own
        return server.objects.outcomes.hasFailures || server.answers.hasFailures
            || state.withLock { $0.pods.isSuspicious || $0.lowReserves != low }
    }

    var current: MasterOutcomes {
        var outcomes: MasterOutcomes = state.withLock { $0.found }
        let (probedAt, othersServedAt) = (probes.arrivals.byNode, probes.arrivals.othersServedAt)
        (outcomes.failed, outcomes.lostAPIs) = (failedRequests, Array(server.lostAPIs.prefix(Self.itemsMax)))
        outcomes.heavyWriter = server.objects.outcomes.heaviestWriter.map { writer, bytes in
            MasterOutcomes.HeavyWriter(account: writer.account, object: writer.object, bytes: Int64(bytes))
        }
        outcomes.missedNodes = Array(controllers.missedNodes.prefix(Self.itemsMax))
        (outcomes.lowReserves, outcomes.lowRanges) = reserves.low
        outcomes.reserves = reserves.readings
        if let since = replica.interruption?.since, let othersServedAt {
            outcomes.othersServe = othersServedAt - since >= Self.hearsay && .now - othersServedAt <= Self.hearsay
        }
        let unheard: [String] = probedAt.filter { .now - $0.value >= Self.probeSilenceMax }.keys.filter {
            controllers.caches.nodes.get($0)?.ready == "True"
        }
        outcomes.unheardNodes = Array(unheard.sorted().prefix(Self.itemsMax))
        let recent: Double = Timestamp.nowSeconds() - Self.probeSilenceMax / .seconds(2)
        outcomes.muteNodes = outcomes.unheardNodes.filter {
            controllers.isActive && Double(controllers.heardAt($0) ?? 0) / 1000 >= recent
        }
        if let since = replica.interruption?.since, let heardAt = probedAt.values.max() {
            outcomes.hearsNoWorker = since - heardAt <= Self.outageMax && .now - heardAt > Self.hearsay
        }
        return outcomes
    }

    /// The store sees the masters' own writes and those that still wait, so its count of a kind comes first.
    private var failedRequests: [MasterOutcomes.Requests: [MasterOutcomes.FailedWrites]] {
        var all = server.answers.failing()
        all[.write, default: [:]].merge(server.objects.outcomes.failing()) { _, stored in stored }
        let now: Duration = WriteOutcomes.now
        var failed: [MasterOutcomes.Requests: [MasterOutcomes.FailedWrites]] = [:]
        for (key, streaks) in all where !streaks.isEmpty {
            failed[Self.requests(key)] = streaks.sorted { $0.value.began < $1.value.began }.prefix(Self.itemsMax).map {
                kind, streak in
                MasterOutcomes.FailedWrites(
                    resource: kind.party ?? kind.resource, kind: kind.description, cause: streak.cause,
                    count: streak.count, firstAge: (now - streak.began) / .seconds(1),
                    lastAge: (now - streak.ended) / .seconds(1))
            }
        }
        return failed
    }

    private static func requests(_ key: AnswerFailures.Class) -> MasterOutcomes.Requests {
        switch key {
        case .write: .writes
        case .read: .reads
        case .backend: .passedOn
        case .unauthorized: .unauthorized
        case .throttled: .throttled
        }
    }

    /// `others` are the other masters' reports. `occupied` returns the nodes that run pods, or nil while the state may be
    /// old.
    func round(beside others: [MasterReport], occupied: () -> [String]?) {
        let view: KVView = replica.view()
        reserves.measure(view, balancers: poolSize.map { ReserveLedger.Level(wanted: wantedAddresses, ofPool: $0) })
        let last: ContinuousClock.Instant = state.withLock { exchange(&$0.roundAt, with: .now) }
        let hasStoodStill: Bool = .now - last >= WriteFailures.slow
        if hasStoodStill || replica.interruption.map({ .now - $0.since >= Self.outageMax }) == true {
            server.objects.outcomes.excuseAll()
            server.answers.excuseAll()
        }
        var (pods, found) = (hasStoodStill ? PodWatch() : state.withLock { $0.pods }, MasterOutcomes())
        pods.round(controllers, view, now: WriteOutcomes.now, into: &found)
        found.returningNodes = Array(found.returningNodes.prefix(Self.itemsMax))
        found.restartedNodes = Array(found.restartedNodes.prefix(Self.itemsMax))
        found.lostVolumes = Array(controllers.caches.storage.losses.prefix(Self.itemsMax))
        let refused: [String] = others.flatMap { $0.vitals.outcomes.failed[.unauthorized] ?? [] }.map(\.kind)
        found.acceptedTokens = server.answers.accepted(among: Set(refused), within: Self.outageMax)
        found.uncopiedClaims = Array(
            controllers.caches.storage.uncopied(now: Timestamp.nowSeconds()).prefix(Self.itemsMax))
        let told: [StoppedWorkload] = others.filter(\.isReady).flatMap(\.vitals.outcomes.stoppedWorkloads)
        found.stoppedWorkloads = workloads.round(told: told, view, now: WriteOutcomes.now)
        found.unconfirmedNodes = Array(unconfirmedNodes(occupied, beside: others).prefix(Self.itemsMax))
        let low: [TrialFailure] = reserves.low.own
        probes.forget(probes.arrivals.byNode.keys.filter { controllers.caches.nodes.get($0) == nil })
        state.withLock { ($0.pods, $0.found, $0.lowReserves) = (pods, found, low) }
        guard controllers.isActive,
            Self.webhookKinds.contains(where: { view.count(.prefix(Key(StoreKey.prefix($0)))) > 0 })
        else { return }
        let hasFailures: Bool = server.objects.outcomes.hasFailures
        let isDue: Bool = state.withLock { state in
            let interval: Duration = hasFailures || state.openTrials > 0 ? .seconds(2) : Self.trialInterval
            guard state.triedAt.map({ .now - $0 >= interval }) ?? true else { return false }
            (state.triedAt, state.openTrials) = (.now, state.openTrials + Self.samples.count)
            return true
        }
        if isDue { for (resource, object) in Self.samples { Task { await tryToCreate(resource, object) } } }
    }

    /// Services may share an address.
    private var wantedAddresses: Int {
        let services: [JSON] = controllers.caches.services.all.filter(CloudPlan.needsLoadBalancer)
        return Set(services.map { CloudPlan.addresses(of: $0).first ?? $0.uid }).count
    }

    private func unconfirmedNodes(_ occupied: () -> [String]?, beside others: [MasterReport]) -> [String] {
        let now: Duration = WriteOutcomes.now
        let starting: Set<String> = Set(controllers.caches.unreadyPods.map(\.nodeName))
        return state.withLock { state in
            state.unconfirmed =
                state.unconfirmed
                ?? occupied().map {
                    UnconfirmedNodes(
                        occupied: $0, startedAt: startedAt, othersStartedAt: others.compactMap(\.startedAt), now: now)
                }
            let heard: Set<String> = Set(probes.arrivals.byNode.keys)
            return state.unconfirmed?.round(heard: heard, starting: starting, now: now) ?? []
        }
    }

    /// The server counts the outcome like that of any other write.
    private func tryToCreate(_ resource: GroupVersionResource, _ object: JSON) async {
        defer { state.withLock { $0.openTrials -= 1 } }
        do {
            try await server.client().tryToCreate(resource, namespace: "default", object, timeout: WriteFailures.slow)
        } catch { logger.debug("a probe's write was refused", metadata: ["error": "\(error)"]) }
    }

    /// The pod passes the strictest level of Pod Security, which would otherwise refuse it before validating webhooks.
    private static let samples: [(GroupVersionResource, JSON)] = {
        let metadata: JSON = ["generateName": "tern-trial-", "namespace": "default"]
        let security: JSON = [
            "runAsNonRoot": true, "allowPrivilegeEscalation": false, "capabilities": ["drop": ["ALL"]],
            "seccompProfile": ["type": "RuntimeDefault"]
        ]
        let spec: JSON = ["containers": [["name": "trial", "image": "tern.local/trial:1", "securityContext": security]]]
        return [
            (.configMaps, ["apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata]),
            (.pods, ["apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec])
        ]
    }()
}
