// A task of the leading master: creates the cluster's default objects, and keeps the endpoints of the Service
// `kubernetes` pointing at the live masters. Every step is idempotent.
import API
import APIServer
import Access
import KVReplica
import Logging
import NetPKI
import Raft

final class BootstrapDuty: Duty {
    static let duty = DutyName.bootstrap
    static let publishEvery: Duration = .seconds(2)
    static let retryAfter: Duration = .milliseconds(200)
    /// The number of rounds between repairs of the objects that change only if a user edits them.
    static let repairEvery = 15
    private let configuration: MasterConfiguration
    private let identity: ClusterIdentity
    private let replica: Replica
    private let catalogue: LiveCatalogue
    private let logger: Logger
    private let task = DutyTask()
    private let events = EventRecorder(component: "tern-master") { Int64(Timestamp.nowSeconds() * 1000) }

    init(
        configuration: MasterConfiguration, identity: ClusterIdentity, replica: Replica, catalogue: LiveCatalogue,
        logger: Logger
    ) {
        self.configuration = configuration
        self.identity = identity
        self.replica = replica
        self.catalogue = catalogue
        self.logger = logger
    }

    func begin(_ term: LeaderTerm) { task.begin { await self.run(term.client, term.number) } }

    func end() { task.end() }

    /// Records a leader change as an Event about the Lease that names the leader.
    private func announce(_ term: Term, _ client: any ObjectClient) {
        let lease = ObjectReference(
            apiVersion: "coordination.k8s.io/v1", kind: "Lease", namespace: "kube-system",
            name: "kube-controller-manager", uid: "", resourceVersion: "")
        events.record(
            lease, reason: "LeaderElection", message: "\(configuration.name) became leader in term \(term.rawValue)",
            through: client)
    }

    /// Creates the administrators' role binding, and returns whether that succeeded. A failure is only logged, because
    /// a policy or webhook may forbid the binding and the bootstrap must continue.
    private func bindAdministrators(_ bootstrap: Bootstrap) async -> Bool {
        do throws(StatusError) {
            try await bootstrap.administrators()
            return true
        } catch {
            logger.warning("the administrators' group gets no rights yet: \(error)")
            return false
        }
    }

    private func run(_ client: any ObjectClient, _ term: Term) async {
        var settings = Bootstrap.Configuration(
            apiAddress: configuration.serviceAddress, apiPort: Int64(configuration.apiPort))
        settings.dnsAddresses = configuration.dnsAddress.split(separator: ",").map(String.init)
        settings.serviceRanges = configuration.serviceNetwork.split(separator: ",").map(String.init)
        settings.clientAuthority = identity.clusterCA.certificatePEM
        settings.frontProxyAuthority = identity.frontProxyCA.certificatePEM
        let bootstrap = Bootstrap(client: client, configuration: settings)
        var isDone = false, areAdministratorsBound = false
        var rounds = 0
        var seen: Catalogue?
        while !Task.isCancelled {
            do {
                if !areAdministratorsBound && rounds % Self.repairEvery == 0 {
                    try await bootstrap.namespaces()
                    areAdministratorsBound = await bindAdministrators(bootstrap)
                }
                if !isDone {
                    try await bootstrap.run()
                    try await bootstrap.storageClass()
                    announce(term, client)
                }
                isDone = true
                try await bootstrap.publish(masters: replica.status.members.map(\.host))
                let now = catalogue.current
                if seen !== now || rounds % Self.repairEvery == 0 {
                    try await bootstrap.authentication()
                    try await bootstrap.localAPIServices(now.schema.served)
                }
                (seen, rounds) = (now, rounds + 1)
                try await Task.sleep(for: Self.publishEvery)
            } catch is CancellationError {
                return
            } catch {
                if !Task.isCancelled { logger.warning("bootstrap: \(error)") }
                do { try await Task.sleep(for: Self.retryAfter) } catch { return }
            }
        }
    }
}
