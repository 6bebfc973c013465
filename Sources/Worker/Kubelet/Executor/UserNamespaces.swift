// Allocates user ID ranges to pods with `hostUsers: false`. Each range is stored in the pod's directory, in the
// Kubernetes kubelet's format, so that it survives a restart. The range is free again once that directory is emptied.
import API
import CRI
import Logging
import Pods
import Synchronization
import System

package final class UserNamespaces: Sendable {
    private static let fileName = "userns"
    private static let bytesMax = 1 << 16

    private struct State {
        var ranges: UserRanges
        /// Pods whose recorded range is unreadable. Until they are gone no range is allocated, because it could be one
        /// of theirs.
        var unreadable: Set<String> = []
    }

    private let podsDirectory: String
    private let logger: Logger
    private let state: Mutex<State>

    package init(rootDirectory: String, ids: ClosedRange<UInt32>, logger: Logger) {
        podsDirectory = rootDirectory + "/pods"
        self.logger = logger
        state = Mutex(State(ranges: UserRanges(ids)))
    }

    private func path(_ uid: String) -> String { "\(podsDirectory)/\(uid)/\(Self.fileName)" }

    /// Allocates an ID range for the pod and saves it to disk. Throws if the runtime handler does not support user
    /// namespaces.
    package func assign(_ uid: String, handler: String, _ abilities: RuntimeCapabilities) throws -> UserRange {
        guard abilities.of(handler).hasUserNamespaces else {
            let subject = handler.isEmpty ? "runtime" : "RuntimeClass handler \"\(handler)\""
            throw ConfigurationError("can't set `spec.hostUsers: false`, \(subject) does not support user namespaces")
        }
        let range = try state.withLock { state throws(ConfigurationError) in
            if let pod = state.unreadable.sorted().first {
                throw ConfigurationError(
                    "cannot assign user IDs while the range of pod \(pod) is unreadable: they could overlap")
            }
            guard let range = state.ranges.assign(uid) else {
                throw ConfigurationError("could not find an empty slot to allocate a user namespace")
            }
            return range
        }
        let ids: JSON = [["hostId": .int(Int64(range.first)), "containerId": 0, "length": .int(Int64(UserRange.count))]]
        let record: JSON = ["uidMappings": ids, "gidMappings": ids]
        try Files.makeDirectory(Files.parent(of: path(uid)), mode: 0o750, isDurable: true)
        try Files.write(record.serialized(), to: path(uid), mode: 0o600, isDurable: true)
        return range
    }

    /// The range that the pod has; nil without one.
    package func range(of uid: String) -> UserRange? { state.withLock { $0.ranges.range(of: uid) } }

    /// Frees the pod's range. Call it only when the pod's processes and files are gone.
    package func release(_ uid: String) {
        state.withLock { state in
            state.ranges.release(uid)
            state.unreadable.remove(uid)
        }
    }

    /// Loads the ID ranges that a previous kubelet process assigned to these pods.
    package func restore(_ uids: [String]) {
        for uid in uids where Files.exists(path(uid)) {
            do {
                let json = try JSON.parse(try Files.read(path(uid), limit: Self.bytesMax))
                guard let first = json["uidMappings"]?[0]?["hostId"]?.int.flatMap({ UInt32(exactly: $0) }),
                    state.withLock({ $0.ranges.restore(UserRange(first: first), of: uid) })
                else { throw ConfigurationError("the recorded ID range is invalid or not available: \(json.text)") }
            } catch {
                logger.error(
                    "failed to read a pod's user ID range; no new user namespace is created until that pod is deleted",
                    metadata: ["uid": "\(uid)", "error": "\(error)"])
                _ = state.withLock { $0.unreadable.insert(uid) }
            }
        }
    }
}
