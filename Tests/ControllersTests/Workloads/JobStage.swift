// Applies a job's changes as the API server and the kubelets would: enough of both to follow a job through its life,
// and to let the controller die after any of its writes.
import API
import Controllers

struct JobStage {
    struct Died: Error {}
    var job: JSON
    var pods: [String: JSON] = [:]
    var now = epoch
    var events: [String] = []
    /// Writes that are left before the controller dies; nil: it lives.
    var writesLeft: Int?
    private var serial = 0
    private var backoff = JobBackoff()

    init(_ spec: JSON, status: JSON? = nil) {
        var all: JSON = [
            "parallelism": 1, "completions": 1, "backoffLimit": 6, "completionMode": "NonIndexed",
            "podReplacementPolicy": "TerminatingOrFailed", "selector": ["matchLabels": ["job": "j"]],
            "template": [
                "metadata": ["labels": ["job": "j"]],
                "spec": ["restartPolicy": "Never", "containers": [["name": "c", "image": "i"]]]
            ]
        ]
        for member in spec.object ?? [:] { all[member.key] = member.value == .null ? nil : member.value }
        job = [
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": [
                "name": "j", "namespace": "default", "uid": "job-uid", "resourceVersion": "3", "generation": 1,
                "creationTimestamp": .string(Timestamp.seconds(epoch))
            ],
            "spec": all
        ]
        job["status"] = status
    }

    var views: [PodView] { pods.values.sorted { $0.name < $1.name }.map { PodView($0) } }
    var status: JSON { job["status"] ?? [:] }
    func count(_ member: String) -> Int64 { status[member]?.int ?? 0 }
    func condition(_ type: String) -> JSON? { status["conditions"]?.elements.first { $0["type"]?.string == type } }
    var running: [JSON] { pods.values.filter { $0["status", "phase"] == "Running" }.sorted { $0.name < $1.name } }

    /// One look of the controller at the job. False when it died on the way.
    @discardableResult
    mutating func round() -> Bool {
        now += second
        do {
            for change in JobPlan.changes(job, pods: views, now: now, backoff: &backoff) { try apply(change) }
            return true
        } catch {
            return false
        }
    }

    private mutating func apply(_ change: Change) throws {
        switch change {
        case .inParallel(let list): for one in list { try apply(one) }
        case .apart(let lists): for one in lists.joined() { try apply(one) }
        case .event(let event): events.append("\(event.reason): \(event.message)")
        case .create(.pods, let pod):
            try write()
            add(pod)
        case .update(.jobs, let object, "status"):
            try write()
            job["status"] = object["status"]
        case .patch(.pods, let target, _, _, let patch):
            try write()
            if patch["metadata", "$deleteFromPrimitiveList/finalizers"] != nil {
                pods[target.name]?["metadata", "finalizers"] = nil
            } else if let finalizers = patch["metadata", "finalizers"] {
                pods[target.name]?["metadata", "finalizers"] = finalizers
            }
            for member in patch["metadata", "annotations"]?.object ?? [:] {
                pods[target.name]?["metadata", "annotations", member.key] =
                    member.value == .null ? JSON?.none : JSON?.some(member.value)
            }
            settle(target.name)
        case .delete(.pods, let target, _):
            try write()
            pods[target.name]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(now))
            settle(target.name)
        default: break
        }
    }

    private mutating func write() throws {
        guard let left = writesLeft else { return }
        if left == 0 { throw Died() }
        writesLeft = left - 1
    }

    private mutating func add(_ made: JSON) {
        serial += 1
        var pod = made
        pod["metadata", "name"] = .string("\(made["metadata", "generateName"]?.string ?? "")\(serial)")
        pod["metadata", "uid"] = .string("uid-\(serial)")
        pod["metadata", "creationTimestamp"] = .string(Timestamp.seconds(now))
        pod["spec", "nodeName"] = "n"
        pod["status"] = ["phase": "Running"]
        pods[pod.name] = pod
    }

    /// A deleted pod is gone when it has ended and nothing holds it.
    private mutating func settle(_ name: String) {
        guard let pod = pods[name], pod.isBeingDeleted, pod.finalizers.isEmpty else { return }
        pods[name] = nil
    }

    /// A pod's container ends with a code.
    mutating func end(_ name: String, code: Int64 = 0) {
        pods[name]?["status"] = [
            "phase": code == 0 ? "Succeeded" : "Failed",
            "containerStatuses": [
                [
                    "name": "c",
                    "state": ["terminated": ["exitCode": .int(code), "finishedAt": .string(Timestamp.seconds(now))]]
                ]
            ]
        ]
    }
}
