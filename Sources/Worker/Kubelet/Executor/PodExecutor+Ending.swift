// Cleans up after pods and containers: sandboxes, volumes, logs and cgroups. A pod can be deleted from the API once its
// processes, volumes and logs are gone. Sandboxes and cgroups that cannot be removed yet are retried afterwards.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import System

extension PodExecutor {
    func stopSandbox(_ id: String) async -> PodOutcome {
        do throws(RuntimeError) {
            try await runtime.stopSandbox(id)
            return .sandboxStopped(id: id)
        } catch {
            return error.isNotFound
                ? .sandboxStopped(id: id) : .sandboxStopFailed(id: id, message: error.rpcDescription)
        }
    }

    func removeSandbox(_ id: String) async -> PodOutcome {
        do throws(RuntimeError) {
            try await runtime.removeSandbox(id)
        } catch  where !error.isNotFound {
            logger.info("failed to remove a dead sandbox", metadata: ["id": "\(id)", "error": "\(error)"])
            return .removalFailed(id: id)
        } catch {
            return .sandboxRemoved(id: id)
        }
        return .sandboxRemoved(id: id)
    }

    // MARK: containers

    func removeContainer(_ name: String, _ id: String, _ pod: PodSpec) async -> PodOutcome {
        do throws(RuntimeError) {
            removeLog(of: try await runtime.containerStatus(id), pod)
            try await runtime.removeContainer(id)
        } catch  where !error.isNotFound {
            logger.info("failed to remove a dead container", metadata: ["id": "\(id)", "error": "\(error)"])
            return .removalFailed(id: id)
        } catch {
            return .containerRemoved(name: name, id: id)
        }
        return .containerRemoved(name: name, id: id)
    }

    /// Removes a container's log with its rotated files, the link to it, and the termination message.
    private func removeLog(of status: ContainerStatus, _ pod: PodSpec) {
        do throws(FileError) {
            let (directory, name) = (Files.parent(of: status.logPath), Files.lastComponent(status.logPath))
            if !name.isEmpty && Files.isDirectory(directory) {
                let folder = try LogFile.folder(of: status.logPath)
                for file in try folder.names() where file == name || file.hasPrefix(name + ".") {
                    try folder.remove(file)
                }
            }
            try Files.remove(logLink(status.id, status.name, pod))
            try Files.remove(
                messages.path(podUID: pod.uid, container: status.name, attempt: status.attempt))
            try Files.remove(
                messages.interruptionPath(podUID: pod.uid, container: status.name, attempt: status.attempt))
        } catch {
            logger.warning(
                "failed to remove a dead container's log", metadata: ["id": "\(status.id)", "error": "\(error)"])
        }
    }

    /// Returns the path of the symbolic link to a container's log.
    func logLink(_ id: String, _ name: String, _ pod: PodSpec) -> String {
        "\(configuration.containerLogsDirectory)/\(pod.name)_\(pod.namespace)_\(name)-\(id).log"
    }

    // MARK: the pod

    /// The time limit for removing a pod's volumes. A large emptyDir takes long, and a dead NFS server for ever.
    static let removalSecondsMax: Int64 = 3600

    /// Frees what an ended pod holds. Its containers and logs stay.
    func release(_ context: PodContext) async -> PodOutcome {
        do {
            if context.isPaused {
                try await releaseForPause(context.spec.uid)
                return .released
            }
            try await releaseHoldings(context.spec.uid)
            dropCachedState(context.spec.uid)
            try await removeCgroups(uid: context.spec.uid)
            return .released
        } catch {
            logger.warning(
                "failed to free an ended pod's volumes or cgroup",
                metadata: ["pod": "\(context.spec.fullName)", "error": "\(error)"])
            return .releaseFailed
        }
    }

    private func releaseHoldings(_ uid: String) async throws {
        for id in try await sandboxIDs(uid) { try await runtime.stopSandbox(id) }
        // First, so that a driver that does not answer cannot keep a full disk full.
        try await TimedFileOperation.run("remove", "the emptyDirs of pod \(uid)", seconds: Self.removalSecondsMax) {
            try self.volumes.removeEmptyDirs(uid: uid)
        }
        try await claims.release(pod: uid)
        try await imageMounts.release(uid: uid)
        try await driverVolumes.release(uid: uid)
        try await TimedFileOperation.run("remove", "the volumes of pod \(uid)", seconds: Self.removalSecondsMax) {
            try self.volumes.removeVolumes(uid: uid)
        }
        try fence.leave(uid)
    }

    /// Stops the pod's sandboxes, and releases its devices, volumes, user IDs and logs.
    func cleanUp(_ context: PodContext) async -> PodOutcome {
        let uid = context.spec.uid
        do {
            try await releaseHoldings(uid)
            try volumes.tearDown(uid: uid)
            users.release(uid)
            try removeLogs(context)
        } catch {
            logger.warning(
                "failed to clean up a pod", metadata: ["pod": "\(context.spec.fullName)", "error": "\(error)"])
            return .cleanFailed(message: "\(error)")
        }
        dropCachedState(uid)
        return await removeLeftoverSandboxes(context)
    }

    /// Removes the runtime's records, the pod's cgroup, and finally the kubelet's own record of the pod.
    func removeLeftoverSandboxes(_ context: PodContext) async -> PodOutcome {
        let uid = context.spec.uid
        do {
            for id in try await sandboxIDs(uid) { try await runtime.removeSandbox(id) }
            try await removeCgroups(uid: uid)
            // The kubelet's record of the pod is in the pod's directory, next to its volumes.
            try volumes.forget(uid: uid)
            return .cleaned
        } catch {
            logger.info(
                "failed to remove the records of a dead pod",
                metadata: ["pod": "\(context.spec.fullName)", "error": "\(error)"])
            // No process of the pod is left, so it may be deleted from the API. This step is retried.
            return .cleanedPartly(message: "\(error)")
        }
    }

    private func sandboxIDs(_ uid: String) async throws(RuntimeError) -> [String] {
        try await runtime.sandboxes(labels: [PodLabels.podUID: uid])
            .filter { $0.metadata.uid == uid && $0.annotations[PodLabels.node] == configuration.nodeName }.map(\.id)
    }

    private func removeLogs(_ context: PodContext) throws(FileError) {
        let directory = SandboxSettings.logDirectory(context.pod, node)
        guard Files.isDirectory(directory) else { return }
        try Files.removeTree(directory)
        guard Files.isDirectory(configuration.containerLogsDirectory) else { return }
        for name in try Files.list(configuration.containerLogsDirectory) {
            let link = configuration.containerLogsDirectory + "/" + name
            if Files.readLink(link)?.hasPrefix(directory + "/") == true { try Files.remove(link) }
        }
    }
}
