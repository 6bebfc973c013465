// The static CPU manager. It tells the runtime which CPUs each container may use, and moves other containers off the
// exclusively assigned ones. Assignments are stored in `<root>/cpu_manager_state`.
import API
import CRI
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class ExclusiveCPUs: Sendable {
    private static let bytesMax = 4 << 20

    private let path: String
    private let runtime: any ContainerRuntime
    private let nodeName: String
    private let logger: Logger
    /// The bookkeeping of CPUs. Its `grants` are the exclusive CPUs by pod UID and container name.
    private let ledger: Mutex<CPULedger>
    /// The assignments that were last saved to disk and applied to the running containers.
    private let appliedGrants: Mutex<[String: CPULedger.Grants]>
    /// An asynchronous lock that lets one change run at a time. Its only key is `path`.
    private let locks = KeyedLock()

    package init(
        _ ledger: CPULedger, rootDirectory: String, runtime: any ContainerRuntime, nodeName: String, logger: Logger
    ) {
        path = rootDirectory + "/cpu_manager_state"
        self.runtime = runtime
        self.nodeName = nodeName
        self.logger = logger
        self.ledger = Mutex(ledger)
        appliedGrants = Mutex(ledger.grants)
    }

    /// Loads the assignments that the previous kubelet process saved. That process may have exited before it updated
    /// all containers, so the next call of `assign` updates them again.
    package func restore() throws {
        guard Files.exists(path) else { return }
        let state = try JSON.parse(try Files.read(path, limit: Self.bytesMax))
        for pod in state["entries"]?.object?.members ?? [] {
            let grants = Dictionary(
                (pod.value.object?.members ?? []).compactMap { entry in
                    entry.value.string.flatMap { CPUSet($0) }.map { (entry.key, $0) }
                }, uniquingKeysWith: { $1 })
            if ledger.withLock({ !$0.restore(pod.key, grants) }) {
                logger.warning(
                    "failed to restore a pod's exclusive CPUs: they are missing or in use",
                    metadata: ["uid": "\(pod.key)"])
            }
        }
    }

    package var current: CPULedger { ledger.withLock { $0 } }

    /// Assigns exclusive CPUs to a pod before it starts, and moves all other containers off them. Throws `CPUShortage`
    /// if the pod must be rejected. After any other error, such as an unresponsive runtime, the assignment stays, and
    /// the next call saves and applies it.
    /// `nodes` has the preferred NUMA nodes, by container name.
    package func assign(_ spec: PodSpec, near nodes: [String: NUMAMask] = [:]) async throws {
        try await locks.withLock(path) { [self] in
            try ledger.withLock { ledger throws(CPUShortage) in try ledger.assign(spec, near: nodes) }
            if current.grants != appliedGrants.withLock({ $0 }) { try await saveAndApply() }
        }
    }

    package func hasExclusiveCPUs(_ uid: String) -> Bool { ledger.withLock { $0.grants[uid] != nil } }

    /// Frees the CPUs of all pods whose UIDs are not in `pods`.
    package func releaseAll(except pods: Set<String>) {
        let hasFreedCPUs = ledger.withLock { ledger in
            let before = ledger.grants.count
            ledger.releaseAll(except: pods)
            return ledger.grants.count < before
        }
        guard hasFreedCPUs else { return }
        Task {
            do { try await locks.withLock(path) { [self] in try await saveAndApply() } } catch {
                logger.warning("failed to return freed CPUs to the shared pool", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Sets the cpuset of a container that is about to be created.
    package func apply(to resources: inout ContainerResources, _ uid: String, _ container: String) {
        let (exclusive, shared) = ledger.withLock { ($0.assignedCPUs(of: uid, container), $0.shared) }
        resources.cpuSet = (exclusive ?? shared).text
        // Remove the CPU quota, which would throttle a container that fully uses its exclusive CPUs.
        if exclusive != nil { resources.cpuQuota = 0 }
    }

    /// Saves the state, then updates the containers that use the shared CPUs.
    private func saveAndApply() async throws {
        let (grants, shared) = ledger.withLock { ($0.grants, $0.shared) }
        let entries = grants.sorted { $0.key < $1.key }.map { uid, containers in
            let members = containers.sorted { $0.key < $1.key }.map {
                JSONObject.Member(key: $0.key, value: .string($0.value.text))
            }
            return JSONObject.Member(key: uid, value: .object(JSONObject(uniqueMembers: members)))
        }
        let state: JSON = [
            "policyName": "static", "defaultCpuSet": .string(shared.text),
            "entries": .object(JSONObject(uniqueMembers: entries))
        ]
        try Files.write(state.serialized(), to: path, mode: 0o600, isDurable: true)
        var resources = ContainerResources()
        resources.cpuSet = shared.text
        for container in try await runtime.containers()
        where container.state == .running && container.annotations[PodLabels.node] == nodeName
            && grants[container.labels[PodLabels.podUID] ?? ""]?[container.name] == nil
        {
            do throws(RuntimeError) { try await runtime.updateResources(container.id, resources) } catch {
                // Only log the error, because the container may have exited meanwhile.
                logger.info(
                    "failed to update a container's CPU set", metadata: ["id": "\(container.id)", "error": "\(error)"])
            }
        }
        appliedGrants.withLock { $0 = grants }
    }
}
