// A task of the leading master: creates the cluster's default objects, watches them and brings them back, and keeps the
// endpoints of the Service `kubernetes` pointing at the live masters. Every step is idempotent.
import API
import APIServer
import Access
import Identity
import KVReplica
import Logging
import MasterSetup
import NetPKI
import Polling
import Raft
import Synchronization

package final class BootstrapTask: LeaderTask {
    package static let taskName = LeaderTaskName.bootstrap
    static let period: Duration = .seconds(2)
    private let configuration: MasterConfiguration
    private let identity: ClusterIdentity
    private let replica: Replica
    /// The kinds that the API serves. Its `current` is replaced by a new object whenever they change.
    private let catalogue: LiveCatalogue
    private let surveyor: MasterSurveyor
    private let logger: Logger
    private let task = RestartableTask()
    /// The closure is the clock, in milliseconds since 1970.
    private let events = EventRecorder(component: "tern-master") { Int64(Timestamp.nowSeconds() * 1000) }

    package init(
        configuration: MasterConfiguration, identity: ClusterIdentity, replica: Replica, catalogue: LiveCatalogue,
        surveyor: MasterSurveyor, logger: Logger
    ) {
        self.configuration = configuration
        self.identity = identity
        self.replica = replica
        self.catalogue = catalogue
        self.surveyor = surveyor
        self.logger = logger
    }

    package func begin(_ term: LeaderTerm) { task.begin { await self.run(term.client, term.number) } }

    package func end() { task.end() }

    /// Records a leader change as an Event about the Lease that names the leader.
    private func recordLeaderElection(_ term: Term, _ client: any ObjectClient) {
        let lease = ObjectReference(
            apiVersion: "coordination.k8s.io/v1", kind: "Lease", namespace: "kube-system",
            name: "kube-controller-manager", uid: "", resourceVersion: "")
        events.record(
            lease, reason: "LeaderElection", message: "\(configuration.name) became leader in term \(term.rawValue)",
            through: client)
    }

    private var isBare: Bool { configuration.standIn != nil }

    private var settings: Bootstrap.Configuration {
        var settings = Bootstrap.Configuration(
            apiAddress: configuration.serviceAddress, apiPort: Int64(configuration.apiPort))
        settings.dnsAddresses = isBare ? [] : configuration.dnsAddress.split(separator: ",").map(String.init)
        settings.serviceRanges = configuration.serviceNetwork.split(separator: ",").map(String.init)
        settings.clientAuthority = configuration.access.clientAuthorities(beside: identity.clusterCA.certificatePEM)
        settings.frontProxyAuthority = identity.frontProxyCA.certificatePEM
        return settings
    }

    /// Writes the default objects, and then publishes the masters' endpoints and follows the objects until the task is
    /// cancelled.
    private func run(_ client: any ObjectClient, _ term: Term) async {
        let bootstrap = Bootstrap(client: client, configuration: settings)
        let groups = DefaultObjects.allCases.filter { !isBare || ![.administrators, .storageClass].contains($0) }
        let schedule = SharedSchedule(groups)
        var lastCatalogue = catalogue.current
        await restoreDue(schedule, bootstrap)
        guard !Task.isCancelled else { return }
        if !isBare { recordLeaderElection(term, client) }
        let endpoints = EndpointPublisher(
            bootstrap: bootstrap, client: client, serviceAddress: configuration.serviceAddress, replica: replica,
            surveyor: surveyor, logger: logger)
        await withDiscardingTaskGroup { tasks in
            // A task of its own, because a probe of a dead master takes seconds.
            tasks.addTask { await endpoints.run() }
            for group in groups {
                for scope in group.scopes { tasks.addTask { await Self.follow(scope, of: group, client, schedule) } }
            }
            while true {
                do { try await sleep(schedule) } catch { return }
                if case let current = catalogue.current, current !== lastCatalogue {
                    lastCatalogue = current
                    schedule.update { $0.request(.apiServices, at: $1) }
                }
                await restoreDue(schedule, bootstrap)
            }
        }
    }

    private static func follow(
        _ scope: InformerScope, of group: DefaultObjects, _ client: any ObjectClient, _ schedule: SharedSchedule
    ) async {
        await Follower<Never>(client, scope, item: { _ in nil }) { event in
            if group.isConcerned(by: event) { schedule.update { $0.request(group, at: $1 + RestoreSchedule.grace) } }
        }.run()
    }

    private func sleep(_ schedule: SharedSchedule) async throws {
        let left: Duration? = schedule.update { schedule, now in schedule.nextTime.map { $0 - now } }
        guard let left, left < Self.period else { return try await Beat.sleep(atMost: Self.period) }
        try await Task.sleep(for: max(left, .milliseconds(1)))
    }

    /// A failure is logged and tried again, because a policy or webhook may forbid an object for a long time.
    private func restoreDue(_ schedule: SharedSchedule, _ bootstrap: Bootstrap) async {
        for group in schedule.update({ $0.takeDue(now: $1) }) {
            do throws(StatusError) {
                try await group.restore(with: bootstrap, served: catalogue.current.schema.served)
                schedule.update { schedule, _ in schedule.succeeded(group) }
            } catch {
                if Task.isCancelled { return }
                logger.warning("failed to write the default objects (\(group.rawValue)): \(error)")
                schedule.update { $0.failed(group, now: $1) }
            }
        }
        guard !schedule.update({ schedule, _ in schedule.hasFailures }) else { return }
        configuration.standIn?.isBootstrapped.store(true, ordering: .releasing)
    }
}

/// The schedule of one term with its clock, which the task and its watches share.
private final class SharedSchedule: Sendable {
    private let start: ContinuousClock.Instant = .now
    private let schedule: Mutex<RestoreSchedule>

    init(_ groups: [DefaultObjects]) { schedule = Mutex(RestoreSchedule(groups)) }

    /// `body` also gets the present time.
    func update<Value: Sendable>(_ body: (inout RestoreSchedule, Duration) -> Value) -> Value {
        schedule.withLock { body(&$0, .now - start) }
    }
}
