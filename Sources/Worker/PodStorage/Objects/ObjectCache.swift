// A cache of the ConfigMaps and Secrets that this node's pods use. Each one that is mounted as a volume has its own
// watch, because a node may read only the objects that its pods reference. Others are fetched on demand and cached
// briefly. While the API is unreachable, the last known value is used, so containers can still restart.
import API
import Pods
import Synchronization
import System

/// A ConfigMap's or Secret's content.
package struct KeyedObject: Sendable, Equatable {
    package var uid: String
    package var bytes: KeyedBytes
}

package final class ObjectCache: Sendable {
    package static let freshFor: Nanoseconds = .seconds(10)
    package static let entriesMax = 4096
    /// The maximum number of watched objects; further ones are read again periodically.
    static let followedMax = 1024

    private typealias Follower = Informer<KeyedObject>
    private struct Entry {
        var value: KeyedObject?
        var readAt: Nanoseconds
    }

    private let client: any ObjectClient
    private let entries = Mutex<[ObjectName: Entry]>([:])
    private let followers = Mutex<[ObjectName: Follower]>([:])
    private struct Handler { var call: @Sendable (ObjectName) -> Void = { _ in } }
    private let handler = Mutex(Handler())

    package init(client: any ObjectClient) { self.client = client }

    /// Sets the handler that is called with a watched object's name when its content differs from the cached content.
    package func onChange(_ handler: @escaping @Sendable (ObjectName) -> Void) {
        self.handler.withLock { $0.call = handler }
    }

    /// Starts and stops watches so that exactly the objects in `names` are watched.
    package func follow(_ names: Set<ObjectName>) {
        let (begun, ended) = followers.withLock { followers in
            let ended = followers.filter { !names.contains($0.key) }
            for name in ended.keys { followers[name] = nil }
            var begun: [Follower] = []
            for name in names where followers[name] == nil && followers.count < Self.followedMax {
                let follower = follower(of: name)
                followers[name] = follower
                begun.append(follower)
            }
            return (begun, Array(ended.values))
        }
        for follower in begun { follower.start() }
        for follower in ended { follower.stop() }
    }

    private func follower(of name: ObjectName) -> Follower {
        let scope = InformerScope(
            Self.resource(name), namespace: name.namespace, fieldSelector: "metadata.name=\(name.name)")
        let follower = Follower(client, scope) { $0.name == name.name ? Self.content(of: $0, name.kind) : nil }
        follower.onChange { [weak self] change in
            switch change {
            case .added(_, let value), .updated(_, _, let value): self?.learned(name, value)
            case .deleted: break  // what is shown stays until the object is there again
            }
        }
        return follower
    }

    private func learned(_ name: ObjectName, _ value: KeyedObject) {
        let hasChanged = entries.withLock { entries in
            guard let known = entries[name], known.value != value else { return false }
            return true
        }
        remember(name, value, Clock.steady())
        if hasChanged { handler.withLock { $0 }.call(name) }
    }

    private static func resource(_ name: ObjectName) -> GroupVersionResource {
        name.kind == .configMap ? .configMaps : .secrets
    }

    /// Returns the object's data, or nil if it does not exist. Throws if the API fails and nothing is cached.
    package func get(_ name: ObjectName, mustBeFresh: Bool = false) async throws(StatusError) -> KeyedBytes? {
        try await object(name, mustBeFresh: mustBeFresh)?.bytes
    }

    package func object(_ name: ObjectName, mustBeFresh: Bool = false) async throws(StatusError) -> KeyedObject? {
        let now = Clock.steady()
        if !mustBeFresh, let value = followers.withLock({ $0[name] })?.get("\(name.namespace)/\(name.name)") {
            remember(name, value, now)
            return value
        }
        let known = entries.withLock { $0[name] }
        if let known, !mustBeFresh, now &- known.readAt < Self.freshFor, known.value != nil { return known.value }
        do throws(StatusError) {
            let object = try await client.get(Self.resource(name), namespace: name.namespace, name: name.name)
            let content = Self.content(of: object, name.kind)
            remember(name, content, now)
            return content
        } catch {
            if error.isNotFound {
                remember(name, nil, now)
                return nil
            }
            if let known { return known.value }
            throw error
        }
    }

    private func remember(_ name: ObjectName, _ value: KeyedObject?, _ now: Nanoseconds) {
        entries.withLock { entries in
            if entries.count >= Self.entriesMax { entries = entries.filter { now &- $0.value.readAt < .seconds(300) } }
            if entries.count < Self.entriesMax { entries[name] = Entry(value: value, readAt: now) }
        }
    }

    private static func content(of object: JSON, _ kind: ObjectName.Kind) -> KeyedObject {
        var bytes: KeyedBytes = [:]
        for (key, value) in object["data"]?.stringMap ?? [:] {
            bytes[key] = kind == .secret ? Base64.bytes(value) ?? [] : Array(value.utf8)
        }
        for (key, value) in object["binaryData"]?.stringMap ?? [:] { bytes[key] = Base64.bytes(value) ?? [] }
        return KeyedObject(uid: object.uid, bytes: bytes)
    }
}
