// One ReplicaSet with its pods. `step` carries out a plan as the API server would, and names new pods n1, n2 and so on.
import API
import Controllers

struct ReplicaStage {
    enum Outage { case silent, workerStopped }

    static let unreachable = "node.kubernetes.io/unreachable"

    var set: JSON = [
        "apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": ["name": "r", "namespace": "default", "uid": "r1"],
        "spec": ["replicas": 1, "selector": ["matchLabels": ["app": "web"]]]
    ]
    var deployment: JSON? = [:]
    var settings = EarlyReplacement()
    var outages: [String: Outage] = [:]
    var pods: [String: JSON] = [:]
    var now = epoch
    var status: JSON = [:]
    private var created = 0

    /// The set has one ready pod for each entry, on that node.
    init(_ homes: [String: String] = ["old": "w1"]) {
        set["spec", "replicas"] = .int(Int64(homes.count))
        for (name, node) in homes {
            add(name)
            run(name, on: node)
        }
    }

    private mutating func add(_ name: String) {
        let toleration: JSON = [
            "key": .string(Self.unreachable), "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300
        ]
        pods[name] = pod(name, spec: ["tolerations": [toleration]], owner: set)
    }

    mutating func run(_ name: String, on node: String, ready: Bool = true) {
        pods[name]?["spec", "nodeName"] = .string(node)
        pods[name]?["status", "phase"] = "Running"
        setReady(name, ready)
    }

    mutating func setReady(_ name: String, _ ready: Bool = true) {
        setCondition(["type": "Ready", "status": ready ? "True" : "False", "lastTransitionTime": time], name)
    }

    mutating func lose(_ node: String, _ outage: Outage = .silent) {
        outages[node] = outage
        for (name, pod) in pods where pod["spec", "nodeName"] == .string(node) { setReady(name, false) }
    }

    mutating func ask(for name: String, reason: JSON? = nil) {
        var request = Replacement.awaited.condition
        (request["lastTransitionTime"], request["reason"]) = (time, reason)
        setCondition(request, name)
    }

    func state(of name: String) -> Replacement? { pods[name].flatMap(Replacement.init(of:)) }

    private var time: JSON { .string(Timestamp.seconds(now)) }

    mutating func setCondition(_ condition: JSON, _ name: String) {
        let all = pods[name]?["status", "conditions"]?.elements ?? []
        var merged = all.first { $0["type"] == condition["type"] } ?? [:]
        for member in condition.object ?? [:] { merged[member.key] = member.value }
        let others = all.filter { $0["type"] != condition["type"] }
        pods[name]?["status", "conditions"] = .array(others + (condition["$patch"] == nil ? [merged] : []))
    }

    /// Returns the creations and deletions.
    @discardableResult
    mutating func step() -> [String] {
        let rules = ReplacementRules(of: set, deployment: deployment, settings) { [outages] name in
            guard let outage = outages[name] else { return NodeView(node(name)) }
            let taint: JSON = ["key": .string(Self.unreachable), "effect": "NoExecute"]
            let mark = outage == .silent ? [TimedTaint(NodeView.confirmedLoss).json] : []
            return NodeView(node(name, taints: [taint] + mark, ready: "Unknown"))
        } claim: { key in
            ["spec": ["accessModes": [key == "default/shared" ? "ReadWriteMany" : "ReadWriteOnce"]]]
        }
        let views = pods.sorted { $0.key < $1.key }.map { PodView($0.value) }
        let changes = ReplicaPlan(.replicaSet, set, now: now, rules: rules).changes(views)
        var steps: [String] = []
        for change in changes.flatMap({ if case .inParallel(let list) = $0 { list } else { [$0] } }) {
            switch change {
            case .create(_, let object):
                created += 1
                add("n\(created)")
                pods["n\(created)"]?["metadata", "annotations"] = object["metadata", "annotations"]
                let originals = object.annotations["tern.local/replaces"].map { " for \($0)" } ?? ""
                steps.append("create n\(created)\(originals)")
            case .update(_, let object, _): status = object["status"] ?? [:]
            case .patch(_, let target, _, _, let patch):
                setCondition(patch["status", "conditions"]?[0] ?? [:], target.name)
            case .delete(_, let target, _):
                pods[target.name] = nil
                steps.append("delete \(target.name)")
            default: break
            }
        }
        return steps
    }
}
