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
    /// The pause between two rounds of checks. An available server is checked again after `confirmAfter`, an
    /// unavailable one after `repeatAfter`.
    static let interval = Duration.seconds(1)
    static let confirmAfter = Duration.seconds(30)
    static let repeatAfter = Duration.seconds(2)

    /// The state of one server.
    private struct Known {
        var api: RemoteAPI
        var version: RemoteVersion
        /// The state of Service and endpoints at the last check.
        var presence: RemoteCheck.Outcome?
        var isChecked = false
        var dueAt: ContinuousClock.Instant
    }
    private struct State {
        var known: [String: Known] = [:]
        /// Writes the conditions while this master leads; nil if another master does.
        var writer: (any ObjectClient)?
        var loop: Task<Void, Never>?
        var isEnded = false
    }

    private let check: RemoteCheck
    private let catalogue: LiveCatalogue
    private let identity: TLSIdentity?
    /// API versions without stored objects, such as `metrics.k8s.io`, that this master serves itself unless an
    /// APIService registers another server for them.
    private let own: [RemoteVersion]
    private let metrics: AvailabilityMetrics
    private let logger: Logger
    private let state = Mutex(State())
    private let count = Atomic<Int>(0)

    init(
        _ check: RemoteCheck, catalogue: LiveCatalogue, identity: TLSIdentity?, own: [RemoteVersion],
        metrics: MetricsRegistry, logger: Logger
    ) {
        self.metrics = AvailabilityMetrics(metrics)
        self.own = own
        self.check = check
        self.catalogue = catalogue
        self.identity = identity
        self.logger = logger
    }

    /// The aggregated API to which a path belongs; nil if this server answers.
    func api(for path: String) -> RemoteAPI? {
        guard count.load(ordering: .relaxed) > 0, path.hasPrefix("/apis/") else { return nil }
        return state.withLock { $0.known.values.first { $0.api.serves(path) }?.api }
    }

    /// Starts to follow the APIServices.
    func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        StoreFollower(store, prefix: StoreKey.prefix(.apiServices), on: eventLoop) { [weak self] news in
            guard let self else { return }
            switch news {
            case .began: read(store.view())
            case .changed: eventLoop.execute { self.read(store.view()) }
            case .reached, .lost: break
            }
        }.start()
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
            state.writer = client
            for name in state.known.keys { state.known[name]?.dueAt = .now }
        }
    }

    /// Marks a server for a new check, because a request did not reach it.
    func doubt(_ api: RemoteAPI) { state.withLock { $0.known[api.name]?.dueAt = .now } }

    private func read(_ view: KVView) {
        let reader = check.services.objects.reader(view)
        let objects = reader.list(.apiServices, namespace: nil)
        let builtIn = catalogue.builtInVersions
        state.withLock { state in
            var known: [String: Known] = [:]
            for object in objects {
                let former = state.known[object.name]
                guard let api = RemoteAPI(object, known: former?.api, identity: identity),
                    !builtIn.contains("\(api.group)/\(api.version)")
                else { continue }
                var next =
                    former
                    ?? Known(
                        api: api,
                        version: RemoteVersion(
                            group: api.group, version: api.version, groupPriority: 0, versionPriority: 0, rows: [],
                            isCurrent: false), dueAt: .now)
                if next.api.backend != api.backend { next.dueAt = .now }
                next.api = api
                next.version.groupPriority = api.groupPriority
                next.version.versionPriority = api.versionPriority
                known[object.name] = next
            }
            for name in state.known.keys where known[name] == nil { metrics.forget(name) }
            state.known = known
            count.store(known.count, ordering: .relaxed)
            if !known.isEmpty && state.loop == nil && !state.isEnded { state.loop = Task { await self.run() } }
        }
        publish()
    }

    private func publish() {
        let others = state.withLock { $0.known.values.map(\.version) }
        let versions =
            others + own.filter { own in !others.contains { $0.group == own.group && $0.version == own.version } }
        catalogue.replace(remote: versions.sorted { ($0.group, $0.version) < ($1.group, $1.version) })
    }

    /// Checks the servers in rounds until no APIService is left.
    private func run() async {
        while !Task.isCancelled {
            let isDone = state.withLock { state in
                if state.known.isEmpty { state.loop = nil }
                return state.known.isEmpty
            }
            if isDone { return }
            await look()
            do { try await Task.sleep(for: Self.interval) } catch { return }
        }
    }

    private func look() async {
        let view = check.services.objects.store.view()
        let reader = check.services.objects.reader(view)
        let all = state.withLock { Array($0.known.values) }
        await withTaskGroup(of: Void.self) { group in
            for known in all {
                let presence = check.presence(known.api, reader)
                guard known.dueAt <= .now || known.presence != presence else { continue }
                group.addTask { await self.ask(known.api, known.version, presence, view) }
            }
        }
    }

    private func ask(
        _ api: RemoteAPI, _ former: RemoteVersion, _ presence: RemoteCheck.Outcome, _ view: KVView
    ) async {
        var outcome = presence
        var found: RemoteCheck.Found?
        if presence.isAvailable {
            do throws(RemoteCheckError) { found = try await check.ask(api, former, view) } catch {
                outcome = RemoteCheck.Outcome(isAvailable: false, reason: "FailedDiscoveryCheck", message: error.why)
            }
        }
        let writer = state.withLock { [outcome] state -> (any ObjectClient)? in
            guard var known = state.known[api.name] else { return nil }
            known.presence = presence
            known.version.isCurrent = found != nil
            if let found {
                known.version.rows = found.rows
                known.version.openAPI = found.openAPI
                known.version.older = found.older
            }
            known.dueAt = .now + (found == nil ? Self.repeatAfter : Self.confirmAfter)
            state.known[api.name] = known
            metrics.note(api.name, outcome)
            return state.writer
        }
        publish()
        guard let writer else { return }
        do throws(StatusError) { try await Self.write(outcome, api.name, writer) } catch {
            if error.isNotFound || error.isConflict { return }
            logger.warning("the condition of APIService \(api.name) is not written: \(error)")
        }
    }

    /// Writes the APIService's condition `Available`, unless it is unchanged.
    private static func write(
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
        let since =
            old?["status"]?.string == status
            ? old?["lastTransitionTime"] : .string(Timestamp.text(Timestamp.nowSeconds()))
        let condition: JSON = [
            "type": "Available", "status": .string(status), "lastTransitionTime": since ?? .null,
            "reason": .string(outcome.reason), "message": .string(outcome.message)
        ]
        var conditions = object["status", "conditions"]?.elements ?? []
        if let at = conditions.firstIndex(where: { $0["type"] == "Available" }) {
            conditions[at] = condition
        } else {
            conditions.append(condition)
        }
        object["status", "conditions"] = .array(conditions)
        _ = try await client.updateStatus(.apiServices, namespace: nil, name: name, object)
    }
}
