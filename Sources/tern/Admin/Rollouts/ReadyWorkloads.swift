// The workloads for which work on a machine waits: those that had a ready pod there before it began. No I/O.
import API
import Objects

struct ReadyWorkloads: Hashable {
    /// The key in the turn's record.
    static let key: String = "workloads"

    /// For the UID of each controller, or of a pod without one, the number of its ready pods in the whole cluster.
    private let counts: [String: Int]

    init(on node: String, pods: [JSON]) {
        counts = Self.byController(pods.filter(Self.isReady))
            .filter { $0.value.contains { $0["spec", "nodeName"]?.string == node } }.mapValues(\.count)
    }

    init(text: String?) {
        let pairs = (text ?? "").split(separator: " ").map { $0.split(separator: "=") }.filter { $0.count == 2 }
        counts = Dictionary(pairs.map { (String($0[0]), Int($0[1]) ?? 0) }, uniquingKeysWith: max)
    }

    var text: String { counts.map { "\($0)=\($1)" }.sorted().joined(separator: " ") }

    /// A pod that one of them still waits for. A workload that has shrunk meanwhile is back once all its pods are ready.
    func awaitedPod(among pods: [JSON]) -> String? {
        let awaited: [JSON] = Self.byController(pods).flatMap { uid, pods -> [JSON] in
            pods.count(where: Self.isReady) < counts[uid] ?? 0 ? pods.filter { !Self.isReady($0) } : []
        }
        return awaited.map { "\($0.namespace)/\($0.name)" }.min()
    }

    /// Without the pods that are ending or have ended.
    private static func byController(_ pods: [JSON]) -> [String: [JSON]] {
        let live = pods.filter {
            !$0.isBeingDeleted && !["Succeeded", "Failed"].contains($0["status", "phase"]?.string)
        }
        return Dictionary(grouping: live) { $0.controllerReference?["uid"]?.string ?? $0.uid }
    }

    private static func isReady(_ pod: JSON) -> Bool {
        (pod["status", "conditions"]?.elements ?? []).contains { $0["type"] == "Ready" && $0["status"] == "True" }
    }
}

extension ObjectClient {
    func allPods() async throws -> [JSON] { try await list(.pods, namespace: nil, ListOptions()).items }
}
