// Assembles one master: the store's replica, the API server on top of it, and the loops that run only on the leader.
// The replica starts first and stops last. A leader transfers leadership before it closes its listeners.
import API
import APIClient
import APIServer
import Access
import Admission
import Controllers
import Encryption
import Health
import Identity
import KVCore
import KVEtcd
import KVReplica
import Kinds
import LeaderWork
import Logging
import MasterSetup
import Membership
import Monitoring
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Operations
import ProcessLog
import Raft
import Serving
import Synchronization
import Tracing

package final class MasterNode: Sendable {
    private let configuration: MasterConfiguration
    private let identity: ClusterIdentity
    private let replica: Replica
    private let server: APIServer
    /// Verifies the tokens of OpenID Connect issuers.
    private let openIDTokens: OpenIDTokens
    /// The configured authorizers; nil for the default, Node and then RBAC.
    private let authorizers: AuthorizerChain?
    private let http: HTTPServer
    private let serving: ServingCertificate
    private let offerer: AddressOfferer
    private let trials: MasterTrials
    /// The store's etcd v3 interface; nil if it is disabled.
    private let etcd: EtcdServer?
    private let metrics: MetricsRegistry
    private let group: any EventLoopGroup
    /// The servers for health and metrics of the scheduler and the controller manager.
    private let componentServers = Mutex<[HTTPServer]>([])
    private let leaderTasks: LeaderTasks
    private let watchdog: LoopWatchdog
    private let history: HistoryTask
    private let outcomes: OutcomeWatch
    private let recordUpdater: ClusterRecordUpdater
    private let readiness: MasterReadiness
    private let service: MasterService
    /// The tracer; nil if requests are not traced.
    private let tracer: Tracer?
    /// The encryption of stored values; nil if they are stored unencrypted.
    private let encryption: ValueEncryption?
    /// Keeps this master from serving while it lacks the key of a stored value.
    private let keyCheck = KeyCheck()
    private let cacheStatus = CacheStatus()
    /// Asks clients to reconnect while this master does not serve.
    private let clientDisconnector: ClientDisconnector
    private let spread: ClientSpread
    /// An HTTP client of this master's own API, through which the controllers reach aggregated APIs.
    private let loopbackClient: RESTClient
    private let logger: Logger

    /// Creates the master. If its store is empty although its cluster exists, it first joins that cluster, which needs
    /// a majority of masters with data. Meanwhile the API port answers health checks and refuses other requests with
    /// 503. `onJoinFailure` is called when an attempt to join fails for a new reason.
    package static func enter(
        _ configuration: MasterConfiguration, group: any EventLoopGroup, logger: Logger, onJoinFailure: () -> Void = {}
    ) async throws -> MasterNode {
        let identity = try ClusterIdentity(directory: configuration.identityDirectory)
        func serve(_ service: any HTTPService, until done: () async throws -> Void) async throws {
            let serving = try ServingCertificate(configuration, identity, logger)
            let http = httpServer(configuration, serving, service, group, logger)
            _ = try await http.start()
            onJoinFailure()
            try await done()
            await http.stop(grace: .milliseconds(100))
        }
        let store: String = configuration.storeDirectory
        if let obstacle = try StoreMount.obstacle(to: store) {
            try await serve(WaitingService(obstacle)) { try await StoreMount.wait(for: store, logger) }
        }
        if let forked = ForkedMaster(configuration) {
            logger.critical("\(forked.explanation)")
            try await serve(forked) { try await forked.waitForChoice() }
        }
        let joiner = ClusterJoiner(
            configuration: configuration, tls: try peerTLS(configuration, identity), group: group, logger: logger)
        if try joiner.isNeeded() {
            let waiting = WaitingService("its store is empty, and it looks for the members of its cluster")
            let serving = try ServingCertificate(configuration, identity, logger)
            let http = httpServer(configuration, serving, waiting, group, logger)
            _ = try await http.start()
            try await joiner.join { reason in
                guard waiting.updateReason(reason) else { return }
                logger.error("not joined yet: \(reason)")
                onJoinFailure()
            }
            await http.stop(grace: .milliseconds(100))
        }
        return try MasterNode(configuration, group: group, logger: logger)
    }

    /// Reads the identity and opens the data; nothing listens yet.
    private init(_ configuration: MasterConfiguration, group: any EventLoopGroup, logger: Logger) throws {
        (self.configuration, self.logger) = (configuration, logger)
        offerer = AddressOfferer(directory: configuration.machine.runtimeDirectory, logger)
        identity = try ClusterIdentity(directory: configuration.identityDirectory)
        let keys = try KeyService(directory: configuration.identityDirectory, restart: configuration.restart)
        replica = try Replica(Self.replicaConfiguration(configuration, identity, logger.forComponent("etcd")))
        try ClusterJoiner.requireData(in: replica, configuration)
        encryption = try ValueEncryption(configuration, replica, group: group, logger: logger)
        (metrics, self.group) = (MetricsRegistry(), group)
        var settings = try Self.serverSettings(configuration, identity, replica)
        // Heartbeats and writes of Leases get their own executor, so that they do not queue behind other writes.
        let urgent: UrgentLoop = UrgentLoop()
        (settings.leaseExecutor, settings.upgraded) = (urgent, UpgradedConnections())
        let peers = try MasterPeers(replica, configuration, identity, group: group, logger: logger)
        let (surveyor, nodes, probes) = (MasterSurveyor(replica, peers), NodeWatch(replica), WorkerProbes())
        let health = try HealthWatch(configuration, identity, replica, surveyor, nodes, logger)
        let dashboard = Dashboard(replica, surveyor, health)
        readiness = MasterReadiness(replica, nodes)
        (settings.pages, settings.unreachability) = (dashboard, { [readiness] in readiness.unreachability })
        tracer = try configuration.tracing.map {
            try Tracer($0, service: "tern-master", instance: configuration.name, group: group, logger: logger)
        }
        tracer?.count(in: metrics)
        watchdog = LoopWatchdog(configuration, replica, logger)
        (settings.tracer, settings.monitor) = (tracer, watchdog.monitor)
        clientDisconnector = ClientDisconnector(replica, peers, probes, logger)
        settings.terms = { [clientDisconnector] in clientDisconnector.term(hearing: $0) }
        if let encryption { settings.plugins = { encryption.health } }
        var policies = Self.policies(configuration, identity, metrics)
        openIDTokens = OpenIDTokens(
            configuration.access.authentication.issuers, proxy: configuration.access.outboundProxy, group: group,
            logger: logger)
        configuration.access.apply(to: &policies, openIDTokens)
        authorizers = configuration.access.authorizers(metrics, group: group, logger: logger)
        policies.authorizers = authorizers
        server = APIServer(
            settings, store: encryption?.store ?? replica, schema: .standard, policy: Policy(policies),
            metrics: metrics, group: group, logger: logger.forComponent("kube-apiserver"))
        serving = try ServingCertificate(configuration, identity, logger)
        trials = MasterTrials(configuration, replica, serving, offerer, logger)
        etcd = try Self.etcdServer(configuration, identity, replica, group, logger.forComponent("etcd"))
        loopbackClient = try Self.makeLoopbackClient(configuration, identity, group, logger)
        loopbackClient.count(in: metrics)
        let controllerClient = AggregatedClient(
            local: server.client(), remote: loopbackClient, catalogue: server.catalogue)
        var options = try Self.controllerOptions(configuration, identity, server.catalogue, replica, serving)
        Self.observe(&options, metrics, watchdog, logger)
        let controllers = ControllerGroup(client: controllerClient, options: options)
        outcomes = OutcomeWatch(configuration, server, controllers, replica, probes, logger)
        history = HistoryTask(replica, controllers.caches, surveyor, configuration.build, logger)
        service = MasterService(
            server: server, replica: replica, authorityPEM: identity.clusterCA.certificatePEM,
            configuration: configuration, keys: keys, keyCheck: keyCheck, cacheStatus: cacheStatus,
            monitor: watchdog.monitor, serving: serving, trials: trials, history: history,
            notifier: Notifier(configuration, replica, health, server.client(), group, logger),
            returning: ReturningNodes(identity.clusterCA, configuration.nodeReturnDays, server.client(), logger),
            heartbeats: HeartbeatService(
                controllers, peers, metrics, isInSafeMode: configuration.isInSafeMode, on: urgent), health: health,
            dashboard: dashboard, surveyor: surveyor, probes: probes, webhooks: WebhookMetrics(metrics),
            quota: QuotaKeeper(configuration, replica, surveyor, logger), stop: PlannedStop(configuration.stop))
        http = Self.httpServer(configuration, serving, service, group, logger, upgraded: settings.upgraded)
        spread = ClientSpread(server.objects, http, address: configuration.advertiseAddress)
        ControllerMetrics.follow(controllers, metrics)
        try HealthMetrics.follow(watchdog.monitor, controllers, identity, metrics)
        let factory = LeaderTaskFactory(
            configuration: configuration, identity: identity, replica: replica, server: server,
            version: settings.gitVersion, controllers: controllers,
            schedulerMetrics: SchedulerMetrics(metrics), encryption: encryption, cacheStatus: cacheStatus,
            monitor: watchdog.monitor, surveyor: surveyor, history: history, group: group, logger: logger)
        leaderTasks = LeaderTasks(factory.all())
        recordUpdater = .init(directory: configuration.identityDirectory, replica: replica, logger: logger)
    }

    /// Opens the replica, then the API; returns when the API accepts requests.
    package func start() async throws {
        try await replica.start()
        if ForeignStore.isForeign(count: replica.view().count) {
            await replica.stop()
            throw MasterError("\(configuration.storeDirectory): \(ForeignStore.explanation)")
        }
        await encryption?.start()
        try keyCheck.start(
            replica, encryption, acceptsUnreadable: configuration.encryption.acceptsUnreadable, logger)
        OffsiteStanding.follow(replica, in: metrics)
        StoreMetrics(metrics).follow(replica)
        metrics.gauge("tern_safe_mode", help: "1 with --safe-mode.").set(configuration.isInSafeMode ? 1 : 0)
        server.start()
        serving.follow(server)
        service.surveyor.follow(own: { [weak self] in self?.service.status() })
        let port = try await http.start()
        if let etcd { _ = try await etcd.start() }
        await serveComponents()
        logger.info("master started", metadata: ["name": "\(configuration.name)", "port": "\(port)"])
        if configuration.isInSafeMode { logger.warning("safe mode: no controllers, scheduler, webhooks or policies") }
        watchdog.start()
        offerer.start(replica, serving, keyCheck, on: group)
        trials.start()
        spread.start(on: group.next())
        leaderTasks.prepare()
        recordUpdater.start()
        clientDisconnector.start(http) { [server] in server.dismissClients() }
        // The verdict would warn a test suite that it has one master and no backups.
        if configuration.standIn == nil {
            service.health.start(metrics: metrics, outcomes: outcomes) { [history] in history.observe($0) }
            service.quota.start()
            readiness.start()
            service.notifier.start()
        }
        // A joining master starts as a learner. This publishes its name and promotes it to a voter.
        if replica.configuration.joins { Task { [replica] in await replica.completeJoin(clientURLs: []) } }
        replica.onLeadership { [self] leadership in
            switch leadership {
            case .leading(let fence): startLeading(fence)
            case .following: leaderTasks.end()
            }
        }
    }

    /// Opens the monitoring ports of kube-controller-manager, kube-scheduler and etcd.
    private func serveComponents() async {
        for component in ComponentPort.all(configuration) {
            let service = ComponentService(component, server, metrics) { [replica] in replica.leaderlessSince == nil }
            let http = await ComponentPort.serve(
                service, host: configuration.listenHost, serving.tls, group, logger.forComponent(component.name))
            if let http { componentServers.withLock { $0.append(http) } }
        }
    }

    /// Leaves the Service `kubernetes`, transfers leadership, and waits for the requests in flight.
    package func finishRequests() async {
        await service.stop.run(
            server, http, sharedAddress: serving.names.sharedAddress, leave: leaveService, handOver: handOver)
        for component in componentServers.withLock({ $0 }) { await component.stop(grace: .milliseconds(10)) }
        await server.finishAudit()
    }

    /// Ends the loops and closes the store.
    package func close() async {
        await etcd?.stop(grace: .seconds(1))
        await leaderTasks.close()
        recordUpdater.stop()
        serving.stop()
        await encryption?.stop()
        await loopbackClient.shutdown()
        await service.surveyor.peers.shutdown()
        await tracer?.stop()
        await replica.stop()
    }

    private func leaveService() async {
        let settings = Bootstrap.Configuration(
            apiAddress: configuration.serviceAddress, apiPort: Int64(configuration.apiPort))
        let client: InProcessClient = server.client()
        await EndpointPublisher(
            bootstrap: Bootstrap(client: client, configuration: settings), client: client,
            serviceAddress: configuration.serviceAddress, replica: replica, surveyor: service.surveyor, logger: logger
        ).leave()
    }

    private func handOver() async {
        await offerer.withdraw()
        trials.stop()
        watchdog.stop()
        clientDisconnector.stop()
        service.health.stop()
        service.quota.stop()
        readiness.stop()
        service.notifier.stop()
        leaderTasks.end()
        do {
            if replica.status.role == .leader { try await replica.transferLeadership(to: nil) }
        } catch {
            logger.warning("leadership was not handed over: \(error)")
        }
    }

    /// Replaces the OpenID Connect issuers.
    package func replaceIssuers(_ issuers: [IssuerRules]) { openIDTokens.replace(issuers) }

    /// Replaces the operator's certificates for the API.
    package func replaceCertificates(_ named: NamedIdentities) throws { try serving.tls.replace(named: named) }

    /// Replaces the authorizers. Called when their configuration file changes.
    package func replaceAuthorizers(_ settings: AuthorizationSettings, servers: [String: AuthorizationServer]) {
        authorizers?.replace(settings, servers: servers)
    }

    /// Starts the leader tasks, with clients whose writes are valid only during the term `fence`.
    private func startLeading(_ fence: Term) {
        logger.info("leading", metadata: ["term": "\(fence.rawValue)"])
        for loop in ["kube-controller-manager", "kube-scheduler"]
        where !configuration.isInSafeMode && configuration.standIn == nil {
            logger.forComponent(loop).info("active on this master")
        }
        watchdog.readStrikes()
        let client = server.client(fence: fence)
        let aggregated = AggregatedClient(local: client, remote: loopbackClient, catalogue: server.catalogue)
        leaderTasks.begin(LeaderTerm(fence, client: client, aggregatedClient: aggregated))
    }

    // MARK: - Settings of the parts

    private static func policies(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ metrics: MetricsRegistry
    ) -> PolicyConfiguration {
        var policies = configuration.serviceAccounts.policies(identity, domain: configuration.clusterDomain)
        policies.notReadyTolerationSeconds = configuration.notReadyTolerationSeconds ?? 300
        policies.unreachableTolerationSeconds = configuration.unreachableTolerationSeconds ?? 300
        policies.network = ServiceNetwork(cidr: configuration.serviceNetwork, nodePorts: configuration.nodePorts)
        policies.hasDynamicAdmission = !configuration.isInSafeMode
        policies.podSecurity = configuration.podSecurity
        policies.podSecurityMetrics = PodSecurityMetrics(metrics)
        return policies
    }

    private static func replicaConfiguration(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ logger: Logger
    ) throws -> ReplicaConfiguration {
        guard let me = configuration.peers.first(where: { $0.name == configuration.name }) else {
            throw MasterError("--initial-cluster does not name this master, \(configuration.name)")
        }
        let directory = configuration.identityDirectory, cluster = configuration.configuredClusterID
        var result = ReplicaConfiguration(
            dataDirectory: configuration.storeDirectory, id: me.id, name: me.name, clusterID: cluster,
            initialPeers: configuration.peers, listenHost: configuration.listenHost, listenPort: configuration.peerPort,
            tls: try peerTLS(configuration, identity), logger: logger)
        try result.useTimings(
            heartbeatMilliseconds: configuration.heartbeatMilliseconds,
            electionMilliseconds: configuration.electionMilliseconds)
        result.cut = configuration.machine.cut
        result.stateBytesMax = Int(QuotaKeeper.ownQuota(configuration).ownBytes)
        result.compactsEarly = true
        let isEncrypted = ValueEncryption.file(configuration) != nil
        // The format of log entries to which the cluster moves once all members support it.
        result.versionWanted = isEncrypted ? EntryFormat.encryptedValues : EntryFormat.compressedValues
        // If the store's member ID is not one of `--initial-cluster`, this master has joined an existing cluster.
        if let storedIdentity = try StoreIdentity(result.dataDirectory),
            !result.initialPeers.contains(where: { $0.id == storedIdentity.member })
        {
            result.joins = true
            // Prefer the recorded members, because other masters may have joined since the flags were written.
            let recorded = try ClusterRecord(directory)?.members ?? []
            if !recorded.isEmpty { (result.initialPeers, result.founders) = (recorded, configuration.peers) }
        }
        let founders = configuration.peers
        let writeRecord: @Sendable () -> Void = {
            do { try ClusterRecord(cluster: cluster, members: founders).write(directory) } catch {
                logger.warning("failed to write the cluster record: \(error)")
            }
        }
        // Write the record when this master bootstraps the cluster, and also when the others refuse it as a founder. In
        // the second case, the record makes it join at its next start.
        (result.willBootstrap, result.wasRefused) = (writeRecord, writeRecord)
        return result
    }

    /// The API server's settings, including how it reaches kubelets, other masters and aggregated servers.
    private static func serverSettings(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ replica: Replica
    ) throws -> APIServerConfiguration {
        var settings = APIServerConfiguration(name: configuration.name)
        settings.build = configuration.build
        settings.eventSeconds = configuration.eventSeconds
        configuration.access.apply(to: &settings)
        let kubelet = try identity.kubeletClientCertificate()
        settings.kubelet = KubeletAccess(
            tls: try ClientTLS(trustRootsPEM: identity.clusterCA.certificatePEM, identity: try TLSIdentity(kubelet)))
        settings.kubelet?.isForeign = KubeletAddressFilter(configuration).isForeign
        // Finds the API of a master by its name. A witness only votes, and has no API.
        settings.master = { [replica, port = configuration.apiPort] name in
            replica.status.members.first { $0.name == name && !$0.isWitness }.map {
                HTTPEndpoint(host: $0.host, port: port, isSecure: true)
            }
        }
        settings.frontProxy = try TLSIdentity(try identity.frontProxyCertificate())
        return settings
    }

    /// A client of this master's own API.
    private static func makeLoopbackClient(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ group: any EventLoopGroup, _ logger: Logger
    ) throws -> RESTClient {
        let name = configuration.advertiseAddress.bracketed
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM,
            identity: try TLSIdentity(try identity.controllerCertificate()),
            serverName: configuration.standIn == nil ? nil : StandIn.internalName)
        return try RESTClient(
            RESTClientConfiguration(servers: ["https://\(name):\(configuration.apiPort)"], tls: tls), group: group,
            logger: logger)
    }

    private static func httpServer(
        _ configuration: MasterConfiguration, _ serving: ServingCertificate, _ service: any HTTPService,
        _ group: any EventLoopGroup, _ logger: Logger, upgraded: UpgradedConnections? = nil
    ) -> HTTPServer {
        var http = HTTPServerConfiguration(
            host: configuration.listenHost, port: configuration.apiPort, tls: serving.tls)
        http.errorResponder = APIServer.answer(to:)
        (http.upgraded, http.goAwayChance) = (upgraded, configuration.stop.goAwayChance)
        return HTTPServer(configuration: http, service: service, group: group, logger: logger)
    }

    /// The etcd interface, unless it is disabled. Its clients may read everything, and write everything but the API's
    /// own objects.
    private static func etcdServer(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ replica: Replica,
        _ group: any EventLoopGroup, _ logger: Logger
    ) throws -> EtcdServer? {
        guard configuration.etcdPort != 0 else { return nil }
        let certificate = try identity.peerCertificate(
            name: configuration.name, addresses: [configuration.advertiseAddress])
        let tls = try ServerTLS(
            identity: try TLSIdentity(certificate), clientCAPEM: identity.storeCA.certificatePEM, policy: .required,
            rules: configuration.tlsRules)
        var settings = EtcdConfiguration(clusterID: replica.configuration.clusterID)
        settings.readOnlyPrefix = configuration.isInSafeMode ? nil : Key("/registry/")
        let port = configuration.etcdPort
        settings.clientURLs = { ["https://\($0.host.bracketed):\(port)"] }
        return EtcdServer(
            replica, settings, host: configuration.listenHost, port: port, tls: tls, group: group, logger: logger)
    }

    private static func makeCloudProvider(_ configuration: MasterConfiguration) throws -> (any CloudProvider)? {
        guard let addresses = configuration.cloudAddresses else { return nil }
        guard let provider = StaticPoolProvider(pool: addresses) else {
            throw MasterError("an address of the load balancers' pool cannot be read: \(addresses)")
        }
        return provider
    }

    private static func observe(
        _ options: inout ControllerOptions, _ metrics: MetricsRegistry, _ watchdog: LoopWatchdog, _ logger: Logger
    ) {
        options.measure = { [controllerMetrics = ControllerMetrics(metrics)] in controllerMetrics.record($0) }
        options.monitor = watchdog.monitor
        options.logLiveness = { [logger = logger.forComponent("kube-controller-manager")] in logger.notice("\($0)") }
    }

    private static func controllerOptions(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ catalogue: LiveCatalogue,
        _ replica: Replica, _ serving: ServingCertificate
    ) throws -> ControllerOptions {
        var served = ServedResources(
            current: {
                let now = catalogue.current
                return (now.schema.served + now.remoteResources).map { ServedResource($0) }
            }, onChange: { catalogue.onChange($0) })
        served.unavailable = { catalogue.current.unavailableVersions }
        var options = ControllerOptions(
            identity: configuration.name, rootCA: identity.clusterCA.certificatePEM, served: served,
            authority: SigningAuthority.make(identity.clusterCA, secondsMax: configuration.signingSecondsMax) {
                TakenNames(
                    masters: replica.status.members.map { ($0.name, $0.host) }, configuration, serving.names)
            })
        options.cloud = try makeCloudProvider(configuration)
        options.masters = { Set(replica.status.members.map(\.name)) }
        // A token's JWT header identifies the key that signed it. These are the headers of all accepted keys.
        options.tokenHeaders = Set(
            ([identity.serviceAccountKey.publicKey] + identity.tokenKeys + configuration.serviceAccounts.keys)
                .map(\.tokenHeader))
        options.signToken = { [key = identity.serviceAccountKey] claims in try key.sign(claims: claims.serialized()) }
        options.signDetached = { SigningAuthority.signDetached($0, keyID: $1, key: $2) }
        options.canTrust = { WebhookClientConfig($0).problem == nil }
        options.checkTypes = { PolicyTypeCheck(catalogue.current.schema).warnings($0) }
        options.writeDelay = { replica.status.writeDelayMilliseconds }
        options.isAwayAsPlanned = { [start = ContinuousClock.now] in TurnDesk.excuses($0, replica, startedAt: start) }
        options.podRanges = configuration.podRanges
        options.nodeLifecycle = configuration.nodeLifecycle
        options.nodeLifecycle.bootMilliseconds = configuration.nodeLifecycle.startupGracePeriodMilliseconds
        options.settings = configuration.controllers
        options.settings.earlyReplacement = EarlyReplacement(isOn: configuration.unreachableTolerationSeconds == nil)
        options.isTurnHeld = { TurnDesk.isHeld(in: replica) }
        return options
    }
}
