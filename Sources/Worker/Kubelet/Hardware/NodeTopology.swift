// The topology manager: assigns exclusive CPUs, NUMA memory and devices to a new pod. With a topology policy they all
// come from the same NUMA nodes, and pods are admitted one at a time, because each choice depends on what is left.
import API
import CRI
import Logging
import NetGRPC
import NodeHost
import PodStorage
import Pods

package final class NodeTopology: Sendable {
    /// The CPU manager; nil if containers share all CPUs.
    package let cpus: ExclusiveCPUs?
    /// The memory manager; nil if containers get memory from any NUMA node.
    package let memory: MemoryManager?
    package let devices: DevicePlugins
    private let policy: TopologyPolicy?
    private let scope: TopologyScope
    /// All of the machine's NUMA nodes.
    private let nodes: NUMAMask
    /// Admits one pod at a time. Its only key is `pods`.
    private let locks = KeyedLock()

    package init(
        _ settings: TopologySettings, machine: MachineMemory, cpus: ExclusiveCPUs?, devices: DevicePlugins,
        rootDirectory: String, logger: Logger
    ) {
        (self.cpus, self.devices) = (cpus, devices)
        (policy, scope, nodes) = (settings.policy, settings.scope, machine.mask)
        memory = settings.reservedMemory.map {
            MemoryManager(MemoryLedger(machine, reserved: $0), rootDirectory: rootDirectory, logger: logger)
        }
    }

    /// Frees the CPUs and memory of all pods whose UIDs are not in `pods`.
    package func releaseAll(except pods: Set<String>) {
        cpus?.releaseAll(except: pods)
        memory?.releaseAll(except: pods)
    }

    /// Sets the CPUs and NUMA nodes of a container that is about to be created.
    package func apply(to resources: inout ContainerResources, _ uid: String, _ container: String) {
        cpus?.apply(to: &resources, uid, container)
        memory?.apply(to: &resources, uid, container)
    }

    /// Assigns CPUs, memory and devices to the pod's containers; existing assignments stay. Throws `PodRefusalError` if
    /// the pod cannot run here, and other errors if a retry may succeed. The topology policy never rejects a pod that
    /// already runs.
    package func assign(_ spec: PodSpec, isNew: Bool = true) async throws {
        guard let policy else { return try await assign(spec, near: [:]) }
        try await locks.withLock("pods") { [self] in
            var alignment = PodAlignment(
                policy: policy, scope: scope, cpus: cpus?.current, memory: memory?.ledger, devices: devices.ledger,
                nodes: nodes)
            // Compute hints only for a new pod that has no assignments yet.
            let existingHints = alignment.known(spec) ?? (isNew ? nil : [:])
            try await assign(spec, near: try existingHints ?? alignment.hints(for: spec).get())
        }
    }

    private func assign(_ spec: PodSpec, near hints: [String: TopologyHint]) async throws {
        let masks = hints.compactMapValues(\.nodes)
        do {
            try await cpus?.assign(spec, near: masks)
            try memory?.assign(spec, near: hints)
            try await devices.assign(spec, near: masks)
        } catch let error as CPUShortage {
            throw PodRefusalError(PodRefusal(reason: Self.rejectionReason, message: error.message))
        } catch let error as MemoryShortage {
            throw PodRefusalError(PodRefusal(reason: Self.rejectionReason, message: error.message))
        } catch let error as DeviceShortage {
            throw PodRefusalError(PodRefusal(reason: Self.rejectionReason, message: error.message))
        } catch let error as GRPCStatus {
            // A device plugin's `Allocate` call failed.
            let cause: String = RuntimeError(code: error.code.rawValue, message: error.message).rpcDescription
            let message = "Allocate failed due to \(cause), which is unexpected"
            throw PodRefusalError(PodRefusal(reason: Self.rejectionReason, message: message))
        }
    }

    private static let rejectionReason = "UnexpectedAdmissionError"
}
