// An index from each node to its pods and the objects that they reference. The Node authorizer queries it on every
// kubelet request; scanning all pods each time would be quadratic in the cluster's size. Changed pods are marked, and
// reread at the next query. A pod whose spec is unchanged is not parsed again.
import API
import KVCore
import KVReplica
import NIOCore
import Synchronization

package final class PodIndex: Sendable {
    /// If more pods than this change between two queries, the whole index is rebuilt.
    static let changedMax = 20_000
    /// The number of pods that a rebuild parses together.
    private static let podsPerPage = 200
    static let prefix = StoreKey.prefix(.pods)

    /// The objects that a kubelet may read for the pods of one namespace.
    package typealias Use = (namespace: String, references: PodReferences)

    private struct Entry {
        var node: String
        /// The hash of the serialized spec.
        var specHash: Int
        var references: PodReferences
    }

    private struct Entries {
        private(set) var all: [Key: Entry] = [:]
        private(set) var byNode: [String: Set<Key>] = [:]

        mutating func set(_ key: Key, _ entry: Entry?) {
            if let old = all[key], old.node != entry?.node {
                byNode[old.node]?.remove(key)
                if byNode[old.node]?.isEmpty == true { byNode[old.node] = nil }
            }
            all[key] = entry
            if let entry { byNode[entry.node, default: []].insert(key) }
        }
    }

    private struct State {
        /// The index; nil until it is built.
        var entries: Entries?
        /// Increases whenever the index is reset, so that the result of an outdated build is discarded.
        var generation = 0
        var store: (any ReplicatedStore)?
    }

    private struct Changed {
        var keys: Set<Key> = []
        var hasOverflowed = false
    }

    private let state = Mutex(State())
    /// The changed keys. They have their own lock, because the replica's thread must not wait while a request reads
    /// pods.
    private let changed = Mutex(Changed())

    package init() {}

    /// Keeps the index in step with the store from now on. It is built in the background: until it is ready, callers
    /// use `search`.
    package func follow(_ store: any ReplicatedStore, on eventLoop: any EventLoop) {
        StoreFollower(store, prefix: Self.prefix, on: eventLoop) { [weak self] update in
            guard let self else { return }
            switch update {
            // The watch has begun, or begun again after it was `lost`. `reached` only reports progress.
            case .began: rebuild(store)
            case .changed(_, let events): markChanged(events)
            case .reached: break
            case .lost: state.withLock { $0 = State(generation: $0.generation + 1) }
            }
        }.start()
    }

    private func markChanged(_ events: [KVEvent]) {
        changed.withLock { changed in
            guard !changed.hasOverflowed else { return }
            for event in events { changed.keys.insert(event.current.key) }
            if changed.keys.count > Self.changedMax { changed = Changed(hasOverflowed: true) }
        }
    }

    /// Rebuilds the index from all pods in a background task. Pods that change meanwhile are reread at the next query.
    private func rebuild(_ store: any ReplicatedStore) {
        let generation = state.withLock { state in
            state = State(generation: state.generation + 1, store: store)
            return state.generation
        }
        changed.withLock { $0 = Changed() }
        let view = store.view()
        Task {
            var built = Entries()
            var page: [StoredPod] = []
            func addPage() {
                for (pod, spec) in zip(page, Wire.parseEach(page) { $1.writeBytes($0.spec) }) {
                    if let entry = pod.entry(spec) { built.set(pod.key, entry) }
                }
                page.removeAll(keepingCapacity: true)
            }
            view.forEach(.prefix(Key(Self.prefix))) { kv in
                if let pod = StoredPod(kv) { page.append(pod) }
                if page.count == Self.podsPerPage { addPage() }
                return true
            }
            addPage()
            state.withLock { if $0.generation == generation { $0.entries = built } }
        }
    }

    /// The references of the pods on a node; nil while the index is not ready. It first rereads the changed pods, or
    /// starts a rebuild if too many have changed.
    func uses(on node: String) -> [Use]? {
        let (result, storeToReindex) = state.withLock { state -> ([Use]?, (any ReplicatedStore)?) in
            guard let store = state.store, state.entries != nil else { return (nil, nil) }
            let update = changed.withLock { changed in
                let update = changed
                if !update.hasOverflowed { changed = Changed() }
                return update
            }
            if update.hasOverflowed {
                state.entries = nil
                return (nil, store)
            }
            if !update.keys.isEmpty {
                // Take the view after the changed keys. A change reaches the view before its event arrives, so the view
                // contains all these changes.
                let view = store.view()
                for key in update.keys {
                    let entry = view.get(key).flatMap { Self.entry($0, previous: state.entries?.all[key]) }
                    state.entries?.set(key, entry)
                }
            }
            let keys = state.entries?.byNode[node] ?? []
            return (
                keys.compactMap { key in state.entries?.all[key].map { (Self.namespace(key), $0.references) } }, nil
            )
        }
        if let storeToReindex { rebuild(storeToReindex) }
        return result
    }

    /// The references of the pods on a node, without the index. Signatures let it skip most pods of other nodes.
    static func search(_ view: KVView, for node: String) -> [Use] {
        var signature = Signature.empty
        signature.insert(Array("\"nodeName\":\"\(node)\"".utf8))
        var uses: [Use] = []
        view.forEach(.prefix(Key(prefix)), containing: signature, sign: StoredTerms.signature) { kv in
            if let entry = entry(kv, previous: nil), entry.node == node {
                uses.append((namespace(kv.key), entry.references))
            }
            return true
        }
        return uses
    }

    private static func namespace(_ key: Key) -> String {
        let rest = key.bytes.dropFirst(prefix.utf8.count)
        return String(decoding: rest.prefix { $0 != UInt8(ascii: "/") }, as: UTF8.self)
    }

    /// The index entry of a pod; nil if it has no node. `previous` is reused if the spec has not changed.
    private static func entry(_ kv: KeyValue, previous: Entry?) -> Entry? {
        guard let pod = StoredPod(kv) else { return nil }
        if let previous, previous.specHash == pod.specHash { return previous }
        return pod.entry(Wire.parse(pod.spec))
    }

    /// A pod whose spec is not parsed yet.
    private struct StoredPod {
        let key: Key
        let spec: ArraySlice<UInt8>
        let specHash: Int
        private let stored: StoredObject

        init?(_ kv: KeyValue) {
            guard let stored = StoredObject(kv.value, revision: kv.modRevision), let spec = stored.member("spec") else {
                return nil
            }
            var hasher = Hasher()
            spec.withUnsafeBytes { hasher.combine(bytes: $0) }
            (key, self.spec, specHash, self.stored) = (kv.key, spec, hasher.finalize(), stored)
        }

        /// A mirror pod grants its kubelet no access, because kubelets create such pods themselves.
        func entry(_ spec: JSON?) -> Entry? {
            guard let spec, let node = spec["nodeName"]?.string, !node.isEmpty else { return nil }
            let slash = key.bytes.lastIndex(of: UInt8(ascii: "/")) ?? -1
            let name = String(decoding: key.bytes[(slash + 1)...], as: UTF8.self)
            let isMirror = stored.annotation(ComponentPod.mirror) != nil
            let references = isMirror ? PodReferences() : PodReferences(spec: spec, name: name)
            return Entry(node: node, specHash: specHash, references: references)
        }
    }
}
