// The conditions of all Nodes, from a master's own copy of the state. Each update parses only the Nodes that have
// changed since the last one, and keeps only the keys and addresses of those that are well.
import API
import Health
import KVCore
import KVReplica
import NetHTTP
import Objects
import Synchronization

/// The one copy of `NodeConditions` on a master. Whoever reads it brings it up to date.
package final class NodeWatch: Sendable {
    private let replica: Replica
    private let conditions: Mutex<NodeConditions> = Mutex(NodeConditions())

    package init(_ replica: Replica) { self.replica = replica }

    package var current: NodeConditions {
        conditions.withLock { conditions in
            conditions.update(from: replica.view())
            return conditions
        }
    }
}

package struct NodeConditions: Sendable {
    private static let prefix: String = StoreKey.prefix(.nodes)
    private static let range: KeyRange = .prefix(Key(prefix))

    private var revision: Revision = .zero
    private var keys: Set<Key> = []
    package private(set) var troubled: [Key: NodeEvidence] = [:]
    /// Where Tern's ready workers listen, by name. Other nodes may be simulated, and stock kubelets would log each trial.
    package private(set) var kubelets: [String: HTTPEndpoint] = [:]

    mutating func update(from view: KVView) {
        guard view.revision != revision else { return }
        // The state was replaced.
        if view.revision < revision { self = NodeConditions() }
        let last: Revision = revision
        view.forEach(Self.range, modifiedAfter: last) { record($0) }
        revision = view.revision
        guard view.count(Self.range) != keys.count else { return }
        var remaining: Set<Key> = []
        view.forEach(Self.range) { (node: KeyValue) -> Bool in
            remaining.insert(node.key)
            return true
        }
        (keys, troubled) = (remaining, troubled.filter { remaining.contains($0.key) })
        kubelets = kubelets.filter { remaining.contains(Key(Self.prefix + $0.key)) }
    }

    /// A Node that cannot be read counts as one that has not reported.
    private mutating func record(_ stored: KeyValue) {
        let tree: JSON? = StoredObject(stored.value, revision: stored.modRevision)?.tree(
            GroupVersionKind("", "v1", "Node"))
        let name: String = String(stored.key.text.dropFirst(Self.prefix.count))
        let node = NodeEvidence(tree ?? ["metadata": ["name": .string(name)]])
        keys.insert(stored.key)
        troubled[stored.key] = node.isWell ? nil : node
        kubelets[name] = node.readiness == .ready ? tree.flatMap(Self.kubelet(of:)) : nil
    }

    private static func kubelet(of node: JSON) -> HTTPEndpoint? {
        let addresses: [JSON] = node["status", "addresses"]?.elements ?? []
        guard NodeTrial.masters.outcome(in: node) != nil,
            let host = addresses.first(where: { $0["type"] == "InternalIP" })?["address"]?.string,
            let port = node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int, (1...65535).contains(port)
        else { return nil }
        return HTTPEndpoint(host: host, port: Int(port), isSecure: true)
    }

    /// The ready workers that run pods.
    package var occupied: [String] { kubelets.keys.filter { troubled[Key(Self.prefix + $0)]?.isVacant != true } }

    package func evidence(age: Duration) -> NodesEvidence {
        NodesEvidence(count: keys.count, troubled: troubled.values.sorted { $0.name < $1.name }, age: age)
    }
}
