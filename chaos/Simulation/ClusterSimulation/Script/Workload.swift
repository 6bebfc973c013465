// A workload whose spec is drawn from the seed: its owner, strategy, volume, priority and budget. The laws judge its pods
// by these choices, and never by what the controllers make of the manifest.
import API

struct Workload: Sendable {
    enum Owner: Sendable, Hashable {
        /// A Deployment with this `maxSurge`.
        case rolling(surge: JSON)
        case recreate, replicaSet, statefulSet
        /// A ReplicaSet that an operator controls.
        case foreign
        /// Pods without a controller.
        case nobody
    }

    enum Volume: CaseIterable, Sendable {
        case emptyDir, ephemeral
        /// Claims: of one node's disk, of a disk that is attached to one node at a time, and of a file server.
        case local, attached, shared
        case nfs, csi, iscsi, hostPath

        var outlivesPod: Bool { self != .emptyDir && self != .ephemeral }
        var isForOneNode: Bool { self == .local || self == .attached }
    }

    enum Budget: Sendable {
        case minAvailable(Int), maxUnavailable(Int), everyPod
    }

    private static let priorityClass: String = "urgent"

    let name: String
    var owner: Owner
    var replicas: Int
    var volume: Volume?
    var isReadOnly: Bool = false
    var milliCPU: Int = 0
    var isUrgent: Bool = false
    var isSafeToEvict: Bool = true
    var budget: Budget?
    /// The node of a local volume.
    var home: Int = 0

    var writesLastingVolume: Bool { volume?.outlivesPod == true && !isReadOnly }
    var hasFilesOnNode: Bool { volume == .emptyDir || volume == .ephemeral || volume == .hostPath }

    var toleratesSecondCopy: Bool {
        guard !writesLastingVolume, volume?.isForOneNode != true else { return false }
        if case .rolling(let surge) = owner { return surge != 0 && surge != "0%" }
        return owner == .replicaSet
    }

    /// The number of pods that the budget demands.
    var healthyMin: Int {
        switch budget {
        case .minAvailable(let count): count
        case .maxUnavailable(let count): replicas - count
        case .everyPod: replicas
        case nil: 0
        }
    }

    var text: String {
        let facts: [String?] = [
            "\(replicas) of \(owner)", volume.map { "\(isReadOnly ? "reads" : "writes") \($0)" }, "\(milliCPU)m",
            isUrgent ? "urgent" : nil, isSafeToEvict ? nil : "not safe to evict", budget.map { "\($0)" }
        ]
        return "\(name) (\(facts.compactMap { $0 }.joined(separator: ", ")))"
    }
}

extension Workload {
    init(name: String, _ chance: inout Chance) {
        let surges: [JSON] = [1, 1, "25%", "25%", "25%", "100%", 0, "0%"]
        let others: [Owner] = [.recreate, .replicaSet, .foreign, .statefulSet, .nobody]
        self.init(name: name, owner: chance.pick(surges.map { .rolling(surge: $0) } + others), replicas: 1)
        volume = chance.pick(Volume.allCases + [.emptyDir, .emptyDir, .ephemeral, .shared, nil, nil, nil])
        isReadOnly = volume?.outlivesPod == true && chance.happens(percent: 25)
        isSafeToEvict = chance.happens(percent: 80)
        home = chance.index(below: 3)
        budget = chance.pick([nil, nil, .minAvailable(1), .maxUnavailable(1), .maxUnavailable(0), .everyPod])
        // Other budgets need the size of a controller.
        if owner == .nobody, budget != nil { budget = .minAvailable(1) }
        guard volume?.isForOneNode != true else { return }
        replicas = chance.pick([1, 1, 2, 2, 3])
        milliCPU = chance.pick([0, 0, 0, 700])
    }

    // MARK: manifests

    var resource: GroupVersionResource {
        switch owner {
        case .rolling, .recreate: .deployments
        case .replicaSet, .foreign: .replicaSets
        case .statefulSet: .statefulSets
        case .nobody: .pods
        }
    }

    private var selector: JSON { ["matchLabels": ["app": .string(name)]] }

    /// The workload's object, or its pods if it has no controller.
    var objects: [JSON] {
        var spec: JSON = ["replicas": .int(Int64(replicas)), "selector": selector, "template": template]
        switch owner {
        case .rolling(let surge):
            spec["strategy", "rollingUpdate"] = ["maxSurge": surge, "maxUnavailable": 1]
            return [.manifest(resource, "Deployment", name, spec: spec)]
        case .recreate:
            spec["strategy", "type"] = "Recreate"
            return [.manifest(resource, "Deployment", name, spec: spec)]
        case .replicaSet, .foreign: return [.manifest(resource, "ReplicaSet", name, spec: spec)]
        case .statefulSet: return [.manifest(resource, "StatefulSet", name, spec: spec)]
        case .nobody:
            return (0..<replicas).map { index in
                var pod: JSON = template
                (pod["apiVersion"], pod["kind"], pod["metadata", "name"]) = ("v1", "Pod", .string("\(name)-\(index)"))
                return pod
            }
        }
    }

    private var template: JSON {
        var container: JSON = ["name": "main", "image": "server:0"]
        if milliCPU > 0 { container["resources", "requests", "cpu"] = .string("\(milliCPU)m") }
        var pod: JSON = ["metadata": ["labels": ["app": .string(name)]], "spec": ["terminationGracePeriodSeconds": 5]]
        if var source = volume.map(source(of:)) {
            source["name"] = "data"
            pod["spec", "volumes"] = [source]
            container["volumeMounts"] = [["name": "data", "mountPath": "/data", "readOnly": .bool(isReadOnly)]]
        }
        if isUrgent { pod["spec", "priorityClassName"] = .string(Self.priorityClass) }
        if !isSafeToEvict { pod["metadata", "annotations", "cluster-autoscaler.kubernetes.io/safe-to-evict"] = "false" }
        pod["spec", "containers"] = [container]
        return pod
    }

    private func source(of volume: Volume) -> JSON {
        switch volume {
        case .emptyDir: ["emptyDir": [:]]
        case .ephemeral: ["ephemeral": ["volumeClaimTemplate": ["spec": App.claimSpec]]]
        case .local, .attached, .shared: ["persistentVolumeClaim": ["claimName": .string(name)]]
        case .nfs: ["nfs": ["server": "192.0.2.99", "path": "/data"]]
        case .csi: ["csi": ["driver": "inline.example.com"]]
        case .iscsi: ["iscsi": ["targetPortal": "192.0.2.99", "iqn": "iqn.2001-04.com.example:data", "lun": 0]]
        case .hostPath: ["hostPath": ["path": "/data"]]
        }
    }

    /// The objects that are deployed before the workload.
    var companions: [(resource: GroupVersionResource, object: JSON)] {
        var list: [(resource: GroupVersionResource, object: JSON)] = storage
        if isUrgent {
            let classes = GroupVersionResource("scheduling.k8s.io", "v1", "priorityclasses")
            var object = JSON.manifest(classes, "PriorityClass", Self.priorityClass)
            object["value"] = 1000
            list.append((classes, object))
        }
        var spec: JSON = ["selector": selector]
        switch budget {
        case .minAvailable(let count): spec["minAvailable"] = .int(Int64(count))
        case .maxUnavailable(let count): spec["maxUnavailable"] = .int(Int64(count))
        case .everyPod: spec["minAvailable"] = "100%"
        case nil: return list
        }
        return list + [
            (.podDisruptionBudgets, .manifest(.podDisruptionBudgets, "PodDisruptionBudget", name, spec: spec))
        ]
    }

    private var storage: [(resource: GroupVersionResource, object: JSON)] {
        func claim(_ spec: JSON) -> (GroupVersionResource, JSON) {
            (.persistentVolumeClaims, .manifest(.persistentVolumeClaims, "PersistentVolumeClaim", name, spec: spec))
        }
        guard volume == .local || volume == .shared else { return volume == .attached ? [claim(App.claimSpec)] : [] }
        var spec: JSON = ["capacity": ["storage": "1Gi"], "accessModes": ["ReadWriteMany"]]
        if volume == .local {
            let term: JSON = ["key": "kubernetes.io/hostname", "operator": "In", "values": [.string(nodeName(home))]]
            (spec["local"], spec["accessModes"]) = (["path": "/data"], ["ReadWriteOnce"])
            spec["nodeAffinity", "required", "nodeSelectorTerms"] = [["matchExpressions": [term]]]
        } else {
            spec["nfs"] = source(of: .nfs)["nfs"]
        }
        var wanted: JSON = App.claimSpec
        (wanted["storageClassName"], wanted["volumeName"]) = ("", .string(name))
        wanted["accessModes"] = spec["accessModes"]
        return [
            (.persistentVolumes, .manifest(.persistentVolumes, "PersistentVolume", name, spec: spec)), claim(wanted)
        ]
    }
}
