// A task of the leading master: creates the cluster's default objects, and keeps the endpoints of the Service
// `kubernetes` pointing at the live masters. Every step is idempotent.
import API
import APIServer
import Access
import KVReplica
import Logging
import NetPKI
import Raft
import Synchronization

final class BootstrapTask: LeaderTask {
    static let taskName = LeaderTaskName.bootstrap
    static let period: Duration = .seconds(2)
    static let retryDelay: Duration = .milliseconds(200)
    /// The number of rounds between repairs of the objects that change only if a user edits them.
    static let roundsPerRepair = 15
    private let configuration: MasterConfiguration
    private let identity: ClusterIdentity
    private let replica: Replica
    /// The kinds that the API serves. Its `current` is replaced by a new object whenever they change.
    private let catalogue: LiveCatalogue
    private let peers: MasterPeers
    private let logger: Logger
    private let task = RestartableTask()
    /// The closure is the clock, in milliseconds since 1970.
    private let events = EventRecorder(component: "tern-master") { Int64(Timestamp.nowSeconds() * 1000) }

    init(
        configuration: MasterConfiguration, identity: ClusterIdentity, replica: Replica, catalogue: LiveCatalogue,
        peers: MasterPeers, logger: Logger
    ) {
        self.configuration = configuration
        self.identity = identity
        self.replica = replica
        self.catalogue = catalogue
        self.peers = peers
        self.logger = logger
    }

    func begin(_ term: LeaderTerm) { task.begin { await self.run(term.client, term.number) } }

    func end() { task.end() }

    /// Records a leader change as an Event about the Lease that names the leader.
    private func recordLeaderElection(_ term: Term, _ client: any ObjectClient) {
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
            try await bootstrap.bindAdministratorsOnce()
            return true
        } catch {
            logger.warning("the administrators' group gets no rights yet: \(error)")
            return false
        }
    }

    /// Bootstraps once, and then publishes the masters' endpoints and repairs objects until the task is cancelled.
    private func run(_ client: any ObjectClient, _ term: Term) async {
        var settings = Bootstrap.Configuration(
            apiAddress: configuration.serviceAddress, apiPort: Int64(configuration.apiPort))
        let isBare = configuration.standIn != nil
        settings.dnsAddresses = isBare ? [] : configuration.dnsAddress.split(separator: ",").map(String.init)
        settings.serviceRanges = configuration.serviceNetwork.split(separator: ",").map(String.init)
        settings.clientAuthority = configuration.access.clientAuthorities(beside: identity.clusterCA.certificatePEM)
        settings.frontProxyAuthority = identity.frontProxyCA.certificatePEM
        let bootstrap = Bootstrap(client: client, configuration: settings)
        var isBootstrapped = false, areAdministratorsBound = false
        var rounds = 0
        var lastCatalogue: Catalogue?
        let endpoints = EndpointPublisher(
            bootstrap: bootstrap, client: client, serviceAddress: configuration.serviceAddress, replica: replica,
            peers: peers, logger: logger)
        // A task of its own, because a probe of a dead master takes seconds.
        let publishing = RestartableTask()
        defer { publishing.end() }
        while !Task.isCancelled {
            do {
                if !isBare && !areAdministratorsBound && rounds % Self.roundsPerRepair == 0 {
                    try await bootstrap.ensureNamespaces()
                    areAdministratorsBound = await bindAdministrators(bootstrap)
                }
                if !isBootstrapped {
                    try await bootstrap.run()
                    if !isBare {
                        try await bootstrap.ensureDefaultStorageClass()
                        recordLeaderElection(term, client)
                    }
                    publishing.begin { await endpoints.run() }
                }
                isBootstrapped = true
                let currentCatalogue = catalogue.current
                if lastCatalogue !== currentCatalogue || rounds % Self.roundsPerRepair == 0 {
                    try await bootstrap.reconcileAuthenticationConfigMap()
                    try await bootstrap.reconcileLocalAPIServices(currentCatalogue.schema.served)
                }
                configuration.standIn?.isBootstrapped.store(true, ordering: .releasing)
                (lastCatalogue, rounds) = (currentCatalogue, rounds + 1)
                try await Beat.sleep(atMost: Self.period)
            } catch is CancellationError {
                return
            } catch {
                if !Task.isCancelled { logger.warning("bootstrap: \(error)") }
                do { try await Task.sleep(for: Self.retryDelay) } catch { return }
            }
        }
    }
}
