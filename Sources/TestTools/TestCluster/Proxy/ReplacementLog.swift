// How often the tested user has made a controller replace or remove pods. It counts the causes and not the pods, because
// the number of pods in a rollout depends on timing. No I/O.
import API

package struct ReplacementLog: Sendable {
    enum Cause: CaseIterable, Sendable {
        /// A workload got another pod template.
        case rollout
        /// A workload lost one replica.
        case scaleDown
        /// The user deleted or evicted a pod that another controller has made.
        case deletion

        func text(_ count: Int) -> String {
            switch self {
            case .rollout: "its pods were rolled out \(times(count))"
            case .scaleDown: "it was scaled down by \(count)"
            case .deletion: "a pod was deleted \(times(count))"
            }
        }
    }

    private struct Workload: Sendable {
        /// The generation, and a hash of the template at that generation.
        var template: (generation: Int64, hash: Int)?
        var replicas: Int64?
    }

    private static let objectsMax: Int = 100_000
    private static let rolling: Set<String> = ["deployments.apps", "statefulsets.apps", "daemonsets.apps"]
    private(set) var counts: [Cause: [DeletionLog.Name: Int]] = [:]
    /// By UID.
    private var workloads: [String: Workload] = [:]
    /// The UIDs of the pods that the user has made itself, or whose deletion has been counted.
    private var settled: Set<String> = []
    /// A fault has given a correct operator a reason to replace pods: a node has failed, or its lists show the past.
    package var isExcused: Bool = false

    /// Whether the call can replace the pods of an existing workload.
    static func concerns(_ call: APICall) -> Bool {
        rolling.contains(call.resource.groupResource) && [.update, .patch].contains(call.verb)
            && call.subresource != "status"
    }

    /// Takes a workload as it is stored before a write, whoever has written it. `object` lacks its exempt fields.
    mutating func learn(_ object: JSON, generation: Int64) {
        guard workloads.count + settled.count < Self.objectsMax, let template = object["spec", "template"],
            workloads[object.uid]?.template?.generation ?? 0 <= generation
        else { return }
        workloads[object.uid] = Workload(
            template: (generation, template.hashValue), replicas: object["spec", "replicas"]?.int)
    }

    /// Records a successful write. `object` is the reply without its exempt fields, and for an eviction the pod.
    mutating func record(_ call: APICall, status: Int, object: JSON, generation: Int64) {
        guard !isExcused, workloads.count + settled.count < Self.objectsMax else { return }
        if Self.rolling.contains(call.resource.groupResource), call.verb != .delete, !object.uid.isEmpty {
            follow(call, object, generation: generation)
        } else if call.resource == .pods, call.verb == .delete || call.isEviction {
            for pod in object["items"]?.elements ?? [object] { countDeletion(of: pod) }
        } else if call.resource == .pods, status == 201 {
            settled.insert(object.uid)
        }
    }

    private mutating func follow(_ call: APICall, _ object: JSON, generation: Int64) {
        guard let spec = object["spec"] else { return }
        let name = DeletionLog.Name(resource: call.resource.groupResource, name: FieldReader.name(of: object))
        var workload = workloads[object.uid] ?? Workload()
        if let hash = spec["template"]?.hashValue {
            let rolls = workload.replicas != 0 && spec["paused"] != true && spec["updateStrategy", "type"] != "OnDelete"
            // Replies in JSON and in protobuf may differ in form, but not in their generation.
            if let old = workload.template, old.hash != hash, old.generation < generation, rolls {
                counts[.rollout, default: [:]][name, default: 0] += 1
            }
            if workload.template?.generation ?? 0 <= generation { workload.template = (generation, hash) }
        }
        // A Scale leaves out 0.
        if let replicas = spec["replicas"]?.int ?? (call.subresource == "scale" ? 0 : nil) {
            if let old = workload.replicas, replicas < old {
                counts[.scaleDown, default: [:]][name, default: 0] += Int(old - replicas)
            }
            workload.replicas = replicas
        }
        workloads[object.uid] = workload
    }

    /// `DeletionLog` counts the pods without a `generateName`.
    private mutating func countDeletion(of pod: JSON) {
        guard pod["metadata", "generateName"]?.string?.nonEmpty != nil,
            !["Succeeded", "Failed"].contains(pod["status", "phase"]?.string ?? ""), settled.insert(pod.uid).inserted
        else { return }
        let name = DeletionLog.Name(resource: "pods", name: FieldReader.name(of: pod))
        counts[.deletion, default: [:]][name, default: 0] += 1
    }
}

/// `once`, `2 times`
func times(_ count: Int) -> String { count == 1 ? "once" : "\(count) times" }
