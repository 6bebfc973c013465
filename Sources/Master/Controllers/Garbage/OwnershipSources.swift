// The informers of the garbage collector: one for each resource that is served, started and ended as kinds come and go.
// Their objects go to one handler. It decides nothing.

import API
import Synchronization

final class OwnershipSources: Sendable {
    struct Source: Sendable {
        var served: ServedResource
        var informer: Informer<Ownership>
        let startedAt: Int64 = MonotonicClock.milliseconds

        /// Whether the collector no longer waits for its first list.
        var isOld: Bool { MonotonicClock.milliseconds - startedAt > OwnershipSources.patienceMilliseconds }
    }

    /// So long the collector waits for the first list of a kind. It is safe without, but then asks the API server for
    /// each owner of that kind.
    private static let patienceMilliseconds: Int64 = 10_000

    enum Report: Sendable {
        case change(InformerChange<Ownership>)
        /// The object's resource is no longer served in this version. The object may still exist.
        case unserved(key: String, Ownership)
    }
    private struct State {
        /// The informers by group and resource, without the version.
        var sources: [String: Source] = [:]
        /// The resources for which `sources` was last updated.
        var served: [ServedResource] = []
        var isStopped = false
        var task: Task<Void, Never>?
    }

    private let client: any ObjectClient
    private let served: ServedResources
    private let handler: @Sendable (Report, GroupVersionResource) -> Void
    private let state = Mutex(State())

    init(
        _ client: any ObjectClient, _ served: ServedResources,
        _ handler: @escaping @Sendable (Report, GroupVersionResource) -> Void
    ) {
        self.client = client
        self.served = served
        self.handler = handler
    }

    /// Starts the informers. For each kind that becomes served later, or whose first list is late, calls
    /// `onNewResource` once its informer has synced.
    func start(onNewResource: @escaping @Sendable (ServedResource) -> Void) {
        // One task follows the changes, so that an older list never replaces a newer one.
        let (changes, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        served.onChange { signal.yield() }
        for source in syncInformers() {
            Task {
                await source.informer.waitForSync()
                if source.isOld { onNewResource(source.served) }
            }
        }
        let task = Task { [weak self] in
            for await _ in changes {
                for source in self?.syncInformers() ?? [] {
                    Task {
                        await source.informer.waitForSync()
                        onNewResource(source.served)
                    }
                }
            }
        }
        state.withLock { $0.task = task }
    }

    func stop() {
        let running = state.withLock { state in
            state.isStopped = true
            state.task?.cancel()
            return Array(state.sources.values)
        }
        for source in running { source.informer.stop() }
    }

    /// Starts and stops informers to match the served resources. Returns the newly started ones.
    private func syncInformers() -> [Source] {
        let all = served.current()
        let (started, obsolete) = state.withLock { state -> ([Source], [Source]) in
            if state.isStopped { return ([], []) }
            let changed: [ServedResource] = all.changed(from: exchange(&state.served, with: all), by: ==)
            let plurals: Set<String> = Set(changed.map(\.resource.resource))
            let names: Set<String> = Set(changed.map(\.resource.groupResource))
            let versions: [ServedResource] = all.filter {
                plurals.contains($0.resource.resource) && names.contains($0.resource.groupResource)
            }
            let wanted = ServedResources.oneVersionEach(of: versions).filter {
                $0.allows("list") && $0.allows("watch") && $0.resource.resource != "events"
            }
            var unmatched: [String: Source] = [:]
            for name in names { unmatched[name] = state.sources.removeValue(forKey: name) }
            var started: [Source] = []
            for wantedResource in wanted {
                var source = unmatched.removeValue(forKey: wantedResource.resource.groupResource)
                if source?.served != wantedResource {
                    // The resource has changed, for example its version: put the old informer back, so that it is
                    // retired.
                    if let source { unmatched[wantedResource.resource.groupResource] = source }
                    let newSource = self.makeSource(wantedResource)
                    started.append(newSource)
                    source = newSource
                }
                state.sources[wantedResource.resource.groupResource] = source
            }
            return (started, Array(unmatched.values))
        }
        for source in obsolete { retire(source) }
        for source in started {
            source.informer.onChange { [handler, resource = source.served.resource] in handler(.change($0), resource) }
            source.informer.start()
        }
        return started
    }

    private func makeSource(_ served: ServedResource) -> Source {
        let resource = served.resource
        var scope = InformerScope(resource)
        scope.isMetadataOnly = true
        return Source(served: served, informer: Informer(client, scope) { Ownership(OwnedObject(resource, $0)) })
    }

    /// Stops an informer and reports its objects as unserved. If the resource is still served in another version, that
    /// version's informer adds them again.
    private func retire(_ source: Source) {
        source.informer.stop()
        for key in source.informer.keys {
            if let object = source.informer.get(key) { handler(.unserved(key: key, object), source.served.resource) }
        }
    }

    var all: [Source] { state.withLock { $0.sources.values.sorted { $0.served.kind.kind < $1.served.kind.kind } } }

    /// Returns once each kind has its first list or is late, or the task is cancelled.
    func waitForSync() async {
        for source in all {
            while !source.informer.hasSynced, !source.isOld {
                do { try await Task.sleep(for: .milliseconds(20)) } catch { return }
            }
        }
    }

    /// The resources whose first list is late, as that of a custom resource whose conversion fails.
    var late: [GroupVersionResource] { all.filter { !$0.informer.hasSynced && $0.isOld }.map(\.served.resource) }

    /// The resource of a kind, in whatever version is served.
    func resource(of kind: GroupVersionKind) -> ServedResource? {
        state.withLock { state in
            state.served.first { $0.kind == kind }
                ?? state.served.first { $0.kind.group == kind.group && $0.kind.kind == kind.kind }
        }
    }

    func kind(of resource: GroupVersionResource) -> GroupVersionKind? {
        state.withLock { $0.served.first { $0.resource == resource }?.kind }
    }
}
