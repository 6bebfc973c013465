// The memory manager's persistent state. It stores the assignments in `<root>/memory_manager_state`, so that a
// restarted kubelet knows the NUMA nodes of its containers.
import API
import CRI
import Logging
import Pods
import Synchronization
import System

package final class MemoryManager: Sendable {
    private static let bytesMax = 4 << 20

    private let path: String
    private let logger: Logger
    private let state: Mutex<MemoryLedger>

    package init(_ ledger: MemoryLedger, rootDirectory: String, logger: Logger) {
        path = rootDirectory + "/memory_manager_state"
        self.logger = logger
        state = Mutex(ledger)
    }

    package var ledger: MemoryLedger { state.withLock { $0 } }

    package func restore() throws {
        guard Files.exists(path) else { return }
        let json = try JSON.parse(try Files.read(path, limit: Self.bytesMax))
        for pod in json["entries"]?.object?.members ?? [] {
            let grants = (pod.value.object?.members ?? []).compactMap { MemoryGrant($0.key, blocks: $0.value.elements) }
            if state.withLock({ !$0.restore(pod.key, grants) }) {
                logger.warning(
                    "failed to restore a pod's memory assignment: the memory is not available",
                    metadata: ["uid": "\(pod.key)"])
            }
        }
    }

    /// Assigns memory to the pod's containers. Existing assignments are left unchanged.
    /// `hints` has the preferred NUMA nodes, by container name.
    package func assign(_ spec: PodSpec, near hints: [String: TopologyHint]) throws {
        try state.withLock { ledger in
            var next = ledger
            for container in spec.allocationOrder { try next.assign(container, of: spec, near: hints[container.name]) }
            guard next.grants != ledger.grants else { return }
            // Save to disk first, or the memory could be assigned twice after a restart.
            try write(next)
            ledger = next
        }
    }

    /// Frees the memory of all pods whose UIDs are not in `pods`.
    package func releaseAll(except pods: Set<String>) {
        state.withLock { ledger in
            let before = ledger.grants.count
            ledger.releaseAll(except: pods)
            guard ledger.grants.count < before else { return }
            do throws(FileError) { try write(ledger) } catch {
                logger.warning("failed to write the memory manager's state file", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Pins a container that is about to be created to its NUMA nodes.
    package func apply(to resources: inout ContainerResources, _ uid: String, _ container: String) {
        if let nodes = state.withLock({ $0.pinnedNodes(of: uid, container) }) { resources.memoryNodes = nodes.text }
    }

    private func write(_ ledger: MemoryLedger) throws(FileError) {
        let entries = ledger.grants.sorted { $0.key < $1.key }.map { uid, grants in
            JSONObject.Member(
                key: uid,
                value: .object(
                    JSONObject(
                        uniqueMembers: grants.map { JSONObject.Member(key: $0.container, value: .array($0.blocks)) })))
        }
        let state: JSON = ["policyName": "Static", "entries": .object(JSONObject(uniqueMembers: entries))]
        try Files.write(state.serialized(), to: path, mode: 0o600, isDurable: true)
    }
}

extension MemoryGrant {
    /// The grant in the format of the Kubernetes state file, with one block per resource.
    fileprivate var blocks: [JSON] {
        amounts.sorted { $0.key < $1.key }.map { resource, bytes in
            [
                "numaAffinity": .array(nodes.numbers.map { .int(Int64($0)) }), "type": .string(resource),
                "size": .int(bytes), "kind": .string(kind.rawValue)
            ]
        }
    }

    fileprivate init?(_ container: String, blocks: [JSON]) {
        guard let first = blocks.first else { return nil }
        let numbers = (first["numaAffinity"]?.elements ?? []).compactMap(\.int).map { Int(clamping: $0) }
        let amounts = blocks.compactMap { block in
            block["type"]?.string.flatMap { name in block["size"]?.int.map { (name, max(0, $0)) } }
        }
        self.init(
            container: container, kind: Kind(rawValue: first["kind"]?.string ?? "") ?? .app, nodes: NUMAMask(numbers),
            amounts: Dictionary(amounts, uniquingKeysWith: { $1 }))
    }
}
