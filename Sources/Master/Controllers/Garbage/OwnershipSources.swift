// The informers of the garbage collector: one for each resource that is served, started and ended as kinds come and go.
// Their objects go to one handler. It decides nothing.

import API
import Synchronization

final class OwnershipSources: Sendable {
    struct Source: Sendable {
        var served: ServedResource
        var informer: Informer<OwnedObject>
    }
    private struct State {
        /// The informers by group and resource, without the version.
        var sources: [String: Source] = [:]
        var kinds: [GroupVersionKind: ServedResource] = [:]
        var isStopped = false
        var task: Task<Void, Never>?
    }

    private let client: any ObjectClient
    private let served: ServedResources
    private let handler: @Sendable (InformerChange<OwnedObject>) -> Void
    private let state = Mutex(State())

    init(
        _ client: any ObjectClient, _ served: ServedResources,
        _ handler: @escaping @Sendable (InformerChange<OwnedObject>) -> Void
    ) {
        self.client = client
        self.served = served
        self.handler = handler
    }

    /// Starts the informers. For each kind that becomes served later, calls `appeared` once its informer has synced.
    func start(appeared: @escaping @Sendable (ServedResource) -> Void) {
        // One task follows the changes, so that an older list never replaces a newer one.
        let (changes, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        served.onChange { signal.yield() }
        _ = follow()
        let task = Task { [weak self] in
            for await _ in changes {
                for source in self?.follow() ?? [] {
                    Task {
                        await source.informer.waitForSync()
                        appeared(source.served)
                    }
                }
            }
        }
        state.withLock { $0.task = task }
    }

    func stop() {
        let ended = state.withLock { state in
            state.isStopped = true
            state.task?.cancel()
            return Array(state.sources.values)
        }
        for source in ended { source.informer.stop() }
    }

    /// Starts and stops informers to match the served resources. Returns the newly started ones.
    private func follow() -> [Source] {
        let wanted = served.withoutTwins.filter {
            $0.allows("list") && $0.allows("watch") && $0.resource.resource != "events"
        }
        let all = served.current()
        let (fresh, gone) = state.withLock { state -> ([Source], [Source]) in
            if state.isStopped { return ([], []) }
            state.kinds = Dictionary(all.map { ($0.kind, $0) }, uniquingKeysWith: { first, _ in first })
            var left = state.sources
            state.sources = [:]
            var fresh: [Source] = []
            for one in wanted {
                var source = left.removeValue(forKey: one.resource.groupResource)
                if source?.served != one {
                    if let source { left[one.resource.groupResource] = source }
                    let made = self.source(one)
                    fresh.append(made)
                    source = made
                }
                state.sources[one.resource.groupResource] = source
            }
            return (fresh, Array(left.values))
        }
        for source in gone { end(source) }
        for source in fresh {
            source.informer.onChange(handler)
            source.informer.start()
        }
        return fresh
    }

    private func source(_ served: ServedResource) -> Source {
        let resource = served.resource
        return Source(
            served: served, informer: Informer(client, InformerScope(resource)) { OwnedObject(resource, $0) })
    }

    /// Stops an informer and reports its objects as deleted. If the resource is still served in another version, that
    /// version's informer adds them again.
    private func end(_ source: Source) {
        source.informer.stop()
        for key in source.informer.keys {
            if let object = source.informer.get(key) { handler(.deleted(key: key, object)) }
        }
    }

    var all: [Source] { state.withLock { $0.sources.values.sorted { $0.served.kind.kind < $1.served.kind.kind } } }

    func waitForSync() async { for source in all { await source.informer.waitForSync() } }

    /// The resource of a kind, in whatever version is served.
    func resource(of kind: GroupVersionKind) -> ServedResource? {
        state.withLock { state in
            state.kinds[kind]
                ?? state.kinds.values.first { $0.kind.group == kind.group && $0.kind.kind == kind.kind }
        }
    }

    func kind(of resource: GroupVersionResource) -> GroupVersionKind? {
        state.withLock { $0.kinds.values.first { $0.resource == resource }?.kind }
    }
}
