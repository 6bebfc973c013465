// Tracks the APIServices that point to aggregated API servers. It fetches each server's resources and adds them to
// discovery. The leading master also writes the condition `Available`. An unresponsive server delays only its own
// requests.
import API
import KVCore
import KVReplica
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Objects
import Synchronization

final class RemoteAPIs: Sendable {
    /// The pause between two rounds of checks. An available server is checked again after `availableRecheckInterval`,
    /// an unavailable one after `unavailableRecheckInterval`.
    static let interval = Duration.seconds(1)
    static let availableRecheckInterval = Duration.seconds(30)
    static let unavailableRecheckInterval = Duration.seconds(2)

    private static let firstAnswerWait: Duration = .seconds(5)

    /// The state of one server.
    private struct Server {
        /// The parsed APIService, for routing.
        var api: RemoteAPI
        /// The server's entry in discovery, with the resources that it last reported.
        var version: RemoteVersion
        /// The state of Service and endpoints at the last check.
        var endpointOutcome: RemoteCheck.Outcome?
        /// A master that has started waits until then for the server's first answer.
        let awaitedUntil: ContinuousClock.Instant = .now + RemoteAPIs.firstAnswerWait
        var nextCheckAt: ContinuousClock.Instant
    }
    private struct State {
        var cursor: ChangeCursor = ChangeCursor()
        /// The servers by the names of their APIServices.
        var servers: [String: Server] = [:]
        /// Writes the conditions while this master leads; nil if another master does.
        var conditionWriter: (any ObjectClient)?
        var loop: Task<Void, Never>?
        var isEnded = false
        var hasFirstAnswers: Bool = false
        /// The revision from which `servers` was read.
        var revision: Revision = .zero
    }

    private let check: RemoteCheck
    private let catalogue: LiveCatalogue
    /// The front-proxy client certificate that this master presents to the servers.
    private let identity: TLSIdentity?
    /// API versions without stored objects, such as `metrics.k8s.io`, that this master serves itself unless an
    /// APIService registers another server for them.
    private let locallyServed: [RemoteVersion]
    private let metrics: AvailabilityMetrics
    private let logger: Logger
    private let state = Mutex(State())
    private let changes: ChangeStamp = ChangeStamp(prefix: StoreKey.prefix(.apiServices))
    /// The number of servers, so that requests skip the lock in a cluster without aggregated APIs.
    private let serverCount = Atomic<Int>(0)

    init(
        _ check: RemoteCheck, catalogue: LiveCatalogue, identity: TLSIdentity?, locallyServed: [RemoteVersion],
        metrics: MetricsRegistry, logger: Logger
    ) {
        self.metrics = AvailabilityMetrics(metrics)
        self.locallyServed = locallyServed
        self.check = check
        self.catalogue = catalogue
        self.identity = identity
        self.logger = logger
    }

    /// The aggregated API to which a path belongs; nil if this server answers.
    func api(for path: String) -> RemoteAPI? {
        guard serverCount.load(ordering: .relaxed) > 0, path.hasPrefix(bytes: "/apis/") else { return nil }
        return state.withLock { $0.servers.values.first { $0.api.serves(path) }?.api }
    }

    /// The names of the APIServices that have been available, and are not.
    var lost: [String] {
        state.withLock { $0.servers.values.filter { $0.api.hasWorked && !$0.api.isAvailable }.map(\.api.name).sorted() }
    }

    /// Starts to follow the APIServices.
    func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        StoreFollower(store, prefix: StoreKey.prefix(.apiServices), on: eventLoop) { [weak self] notification in
            guard let self else { return }
            switch notification {
            // `.began` starts each subscription, also the one after a gap (`.lost`). `.reached` only reports progress.
            // `.changed` arrives on the replica's thread, which must not block.
            case .began: reload(store.view())
            case .changed: eventLoop.execute { self.reload(store.view()) }
            case .reached, .lost: break
            }
        }.start()
    }

    /// Makes the routes at least as new as the view, even if the watch has not delivered its changes yet.
    func catchUp(with view: KVView) {
        if changes.stamp(in: view) > state.withLock({ $0.revision }) { reload(view) }
    }

    /// Whether each server of the view has answered since this master started, has no endpoints, or has had its time.
    /// Once true it stays so: a server that is registered later makes no master unready.
    func hasFirstAnswers(in view: KVView) -> Bool {
        if state.withLock({ $0.hasFirstAnswers }) { return true }
        catchUp(with: view)
        let reader = check.services.objects.reader(view)
        let isComplete: Bool = state.withLock { Array($0.servers.values) }.allSatisfy {
            $0.version.isCurrent || .now >= $0.awaitedUntil || !check.checkEndpoints($0.api, reader).isAvailable
        }
        guard isComplete else { return false }
        // The last answer may not be in discovery yet.
        publish()
        state.withLock { $0.hasFirstAnswers = true }
        return true
    }

    func end() {
        let loop = state.withLock { state in
            state.isEnded = true
            return state.loop
        }
        loop?.cancel()
    }

    /// Makes `client` write the conditions from now on. It is nil when this master does not lead.
    func lead(_ client: (any ObjectClient)?) {
        state.withLock { state in
            state.conditionWriter = client
            for name in state.servers.keys { state.servers[name]?.nextCheckAt = .now }
        }
    }

    /// Marks a server for a new check, because a request did not reach it.
    func scheduleRecheck(_ api: RemoteAPI) { state.withLock { $0.servers[api.name]?.nextCheckAt = .now } }

    /// Updates the list of servers from the APIServices in `view`, and starts the check loop if it is needed.
    private func reload(_ view: KVView) {
        let reader = check.services.objects.reader(view)
        let builtIn = catalogue.builtInVersions
        state.withLock { state in
            guard view.revision >= state.revision else { return }
            state.revision = view.revision
            var servers: [String: Server] = state.servers
            for (name, object) in reader.changes(of: .apiServices, since: &state.cursor) ?? [] {
                let previous = servers.removeValue(forKey: name)
                // Skips APIServices without a Service, and those for built-in versions: this master serves both.
                guard let object, let api = RemoteAPI(object, previous: previous?.api, identity: identity),
                    !builtIn.contains("\(api.group)/\(api.version)")
                else { continue }
                var server =
                    previous
                    ?? Server(
                        api: api,
                        version: RemoteVersion(
                            group: api.group, version: api.version, groupPriority: 0, versionPriority: 0, rows: [],
                            isCurrent: false), nextCheckAt: .now)
                if server.api.backend != api.backend { server.nextCheckAt = .now }
                server.api = api
                server.version.groupPriority = api.groupPriority
                server.version.versionPriority = api.versionPriority
                servers[name] = server
            }
            for name in state.servers.keys where servers[name] == nil { metrics.forget(name) }
            state.servers = servers
            serverCount.store(servers.count, ordering: .relaxed)
            if !servers.isEmpty && state.loop == nil && !state.isEnded { state.loop = Task { await self.run() } }
        }
        publish()
    }

    /// Passes the current versions to the catalogue, and so to discovery.
    private func publish() {
        let aggregated = state.withLock { $0.servers.values.map(\.version) }
        let notOverridden = locallyServed.filter { local in
            !aggregated.contains { $0.group == local.group && $0.version == local.version }
        }
        let versions = aggregated + notOverridden
        catalogue.replace(remote: versions.sorted { ($0.group, $0.version) < ($1.group, $1.version) })
    }

    /// Checks the servers in rounds until no APIService is left.
    private func run() async {
        while !Task.isCancelled {
            let isDone = state.withLock { state in
                if state.servers.isEmpty { state.loop = nil }
                return state.servers.isEmpty
            }
            if isDone { return }
            await checkDueServers()
            do { try await Task.sleep(for: Self.interval) } catch { return }
        }
    }

    /// Probes each server whose check is due, or whose Service or endpoints have changed.
    private func checkDueServers() async {
        let view = check.services.objects.store.view()
        let reader = check.services.objects.reader(view)
        let all = state.withLock { Array($0.servers.values) }
        await withTaskGroup(of: Void.self) { group in
            for server in all {
                let endpointOutcome = check.checkEndpoints(server.api, reader)
                guard server.nextCheckAt <= .now || server.endpointOutcome != endpointOutcome else { continue }
                group.addTask { await self.probe(server.api, server.version, endpointOutcome, view) }
            }
        }
    }

    /// Fetches one server's discovery document if it has endpoints, and records the result.
    private func probe(
        _ api: RemoteAPI, _ previous: RemoteVersion, _ endpointOutcome: RemoteCheck.Outcome, _ view: KVView
    ) async {
        var outcome = endpointOutcome
        var discovered: RemoteCheck.Discovered?
        if endpointOutcome.isAvailable {
            do throws(RemoteCheckError) { discovered = try await check.fetchDiscovery(api, previous, view) } catch {
                outcome = RemoteCheck.Outcome(
                    isAvailable: false, reason: "FailedDiscoveryCheck", message: error.message)
            }
        }
        let conditionWriter = state.withLock { [outcome] state -> (any ObjectClient)? in
            guard var server = state.servers[api.name] else { return nil }
            server.endpointOutcome = endpointOutcome
            server.version.isCurrent = discovered != nil
            if let discovered {
                server.version.rows = discovered.rows
                server.version.openAPIv3URL = discovered.openAPIv3URL
                server.version.openAPIv2 = discovered.openAPIv2
            }
            server.nextCheckAt =
                .now + (discovered == nil ? Self.unavailableRecheckInterval : Self.availableRecheckInterval)
            state.servers[api.name] = server
            metrics.record(api.name, outcome)
            return state.conditionWriter
        }
        publish()
        guard let conditionWriter else { return }
        do throws(StatusError) { try await Self.writeCondition(outcome, api.name, conditionWriter) } catch {
            if error.isNotFound || error.isConflict { return }
            logger.warning("failed to update the condition of APIService \(api.name): \(error)")
        }
    }

    /// Writes the APIService's condition `Available`, unless it is unchanged.
    private static func writeCondition(
        _ outcome: RemoteCheck.Outcome, _ name: String, _ client: any ObjectClient
    ) async throws(StatusError) {
        var object = try await client.get(.apiServices, namespace: nil, name: name)
        let old = RemoteAPI.condition(object)
        let status = outcome.isAvailable ? "True" : "False"
        if old?["status"]?.string == status, old?["reason"]?.string == outcome.reason,
            old?["message"]?.string == outcome.message
        {
            return
        }
        let transitionTime =
            old?["status"]?.string == status
            ? old?["lastTransitionTime"] : .string(Timestamp.text(Timestamp.nowSeconds()))
        let condition: JSON = [
            "type": "Available", "status": .string(status), "lastTransitionTime": transitionTime ?? .null,
            "reason": .string(outcome.reason), "message": .string(outcome.message)
        ]
        var conditions = object["status", "conditions"]?.elements ?? []
        if let index = conditions.firstIndex(where: { $0["type"] == "Available" }) {
            conditions[index] = condition
        } else {
            conditions.append(condition)
        }
        object["status", "conditions"] = .array(conditions)
        _ = try await client.updateStatus(.apiServices, namespace: nil, name: name, object)
    }
}
