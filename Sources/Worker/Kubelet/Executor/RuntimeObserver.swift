// Polls the container runtime for this node's sandboxes and containers. Listing is cheap; a container's full status is
// fetched only when the list shows a change. Sandboxes and containers that Tern did not create are ignored.
import CRI
import Glibc
import NodeHost
import Pods
import Synchronization
import System

final class RuntimeObserver: Sendable {
    private let runtime: any ContainerRuntime
    private let nodeName: String
    private let messages: TerminationMessages

    private struct Cache {
        var pods: [String: ObservedPod] = [:]
        var containers: [String: ObservedContainer] = [:]
        /// The IP addresses of each sandbox, by its ID.
        var addresses: [String: [String]] = [:]
        /// The runtime's name; nil until it was asked.
        var name: String?
    }
    private let cache = Mutex(Cache())

    init(runtime: any ContainerRuntime, nodeName: String, messages: TerminationMessages) {
        self.runtime = runtime
        self.nodeName = nodeName
        self.messages = messages
    }

    /// All of this node's sandboxes and containers at the last successful poll, by pod uid.
    var pods: [String: ObservedPod] { cache.withLock { $0.pods } }

    /// The UID of the pod that had this container or sandbox at the last successful poll.
    func pod(having id: String) -> String? {
        pods.first { _, pod in pod.sandboxes.contains { $0.id == id } || pod.containers.contains { $0.status.id == id }
        }?.key
    }

    func poll(_ scope: PollPace.Scope) async throws(RuntimeError) {
        if case .pods(let uids) = scope {
            for uid in uids {
                let pod: ObservedPod? = try await list(labels: [PodLabels.podUID: uid])[uid]
                cache.withLock { $0.pods[uid] = pod }
            }
            return
        }
        let pods: [String: ObservedPod] = try await list(labels: [:])
        let containerIDs: Set<String> = Set(pods.values.flatMap { $0.containers.map(\.status.id) })
        let sandboxIDs: Set<String> = Set(pods.values.flatMap { $0.sandboxes.map(\.id) })
        cache.withLock { cache in
            cache.containers = cache.containers.filter { containerIDs.contains($0.key) }
            cache.addresses = cache.addresses.filter { sandboxIDs.contains($0.key) }
            cache.pods = pods
        }
    }

    private func list(labels: [String: String]) async throws(RuntimeError) -> [String: ObservedPod] {
        let sandboxes = try await runtime.sandboxes(labels: labels).filter {
            $0.annotations[PodLabels.node] == nodeName
        }
        let containers = try await runtime.containers(labels: labels).filter {
            $0.annotations[PodLabels.node] == nodeName
        }
        var pods: [String: ObservedPod] = [:]
        for sandbox in sandboxes { pods[sandbox.metadata.uid, default: ObservedPod()].sandboxes.append(sandbox) }
        for uid in pods.keys.sorted() {
            let newest = pods[uid]?.sandboxes.max {
                ($0.metadata.attempt, $0.createdAt) < ($1.metadata.attempt, $1.createdAt)
            }
            if let newest, newest.isReady { pods[uid]?.ips = try await addresses(of: newest.id) }
        }
        for entry in containers {
            guard let uid = entry.labels[PodLabels.podUID], let seen = try await cachedStatus(entry) else { continue }
            pods[uid, default: ObservedPod()].containers.append(seen)
        }
        return pods
    }

    private func addresses(of id: String) async throws(RuntimeError) -> [String] {
        if let cached = cache.withLock({ $0.addresses[id] }) { return cached }
        do throws(RuntimeError) {
            let ips = try await runtime.sandboxStatus(id).ips
            if !ips.isEmpty { cache.withLock { $0.addresses[id] = ips } }
            return ips
        } catch  where error.isNotFound {
            return []
        }
    }

    /// Returns a listed container's status, fetching it only if its state has changed. Nil if the container is gone.
    private func cachedStatus(_ entry: ContainerEntry) async throws(RuntimeError) -> ObservedContainer? {
        if let cached = cache.withLock({ $0.containers[entry.id] }), cached.status.state == entry.state {
            return cached
        }
        do throws(RuntimeError) {
            let seen = try await status(entry.id, sandboxID: entry.sandboxID)
            cache.withLock { $0.containers[entry.id] = seen }
            return seen
        } catch  where error.isNotFound {
            return nil
        }
    }

    private func runtimeName() async throws(RuntimeError) -> String {
        if let cached = cache.withLock({ $0.name }) { return cached }
        let name = try await runtime.version().name
        cache.withLock { $0.name = name }
        return name
    }

    /// Marks a container as changed, so that the next poll fetches its status.
    func invalidate(_ id: String) { cache.withLock { $0.containers[id] = nil } }

    /// Fetches one container's status, including its termination message.
    func status(_ id: String, sandboxID: String) async throws(RuntimeError) -> ObservedContainer {
        var status = try await runtime.containerStatus(id)
        status.runtime = try await runtimeName()
        if status.state == .exited { status.message = messages.message(of: status) }
        var observed = ObservedContainer(status: status, sandboxID: sandboxID)
        observed.isInterrupted = status.state == .exited && messages.isInterrupted(status)
        return observed
    }
}

/// Reads termination messages: from the container's message file or, with `FallbackToLogsOnError`, from the end of its
/// log.
struct TerminationMessages: Sendable {
    static let bytesMax = 4096
    static let logBytesMax = 2048
    static let logLinesMax = 80
    /// How far from the end of the log to look for those lines.
    static let logScanBytesMax = 64 << 10
    private let rootDirectory: String

    init(rootDirectory: String) { self.rootDirectory = rootDirectory }

    /// The file on this machine that a container sees as its termination message path.
    func path(podUID: String, container: String, attempt: UInt32) -> String {
        "\(rootDirectory)/pods/\(podUID)/containers/\(container)/\(attempt)"
    }

    /// The file beside it that has the container's ID if a pause has stopped the container. No container sees it.
    func interruptionPath(podUID: String, container: String, attempt: UInt32) -> String {
        path(podUID: podUID, container: container, attempt: attempt) + ".interrupted"
    }

    func isInterrupted(_ status: ContainerStatus) -> Bool {
        guard let uid = status.labels[PodLabels.podUID] else { return false }
        let file = interruptionPath(podUID: uid, container: status.name, attempt: status.attempt)
        return read(file, limit: Self.bytesMax) == status.id
    }

    /// Returns the runtime's message for an exited container, followed by the container's termination message.
    func message(of status: ContainerStatus) -> String {
        let runtimeMessage = status.message
        guard let uid = status.labels[PodLabels.podUID] else { return runtimeMessage }
        let file = path(podUID: uid, container: status.name, attempt: status.attempt)
        var text = read(file, limit: Self.bytesMax)
        if text.isEmpty && status.exitCode != 0
            && status.annotations[PodLabels.terminationPolicy] == "FallbackToLogsOnError"
        {
            text = tail(of: status)
        }
        if text.isEmpty { return runtimeMessage }
        return runtimeMessage.isEmpty ? text : runtimeMessage + ": " + text
    }

    /// The last `limit` bytes of the file.
    private func read(_ path: String, limit: Int) -> String {
        do throws(FileError) {
            let folder = try TenantDirectory(Files.parent(of: path))
            let file: OpenFile = try folder.open(Files.lastComponent(path), links: .refused).openForReading()
            let start: Int64 = max(0, (file.status?.size ?? 0) - Int64(limit))
            guard lseek(file.descriptor, off_t(start), SEEK_SET) >= 0 else { throw FileError("seek", path) }
            return String(decoding: try Files.read(file, limit: limit), as: UTF8.self)
        } catch {
            return error.isMissing ? "" : "Error reading termination message: \(error)"
        }
    }

    private func tail(of status: ContainerStatus) -> String {
        do throws(FileError) {
            let log = try LogFile.open(status.logPath, of: status.id)
            let lines = try LogFile.lastLines(
                log, size: log.status?.size ?? 0, count: Self.logLinesMax, bytesMax: Self.logScanBytesMax)
            let bytes = lines.compactMap { LogLine($0) }.flatMap(\.bytes)
            return String(decoding: bytes.suffix(Self.logBytesMax), as: UTF8.self)
        } catch {
            return error.isMissing ? "" : "Error on reading termination message from logs: \(error)"
        }
    }
}
