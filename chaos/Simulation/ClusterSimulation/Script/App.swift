// The applications that simulated users deploy, and their manifests. Each has one workload object of its own name, and
// its pods carry the label `app`. Images decide how the simulated containers behave (`Image`).
import Fencing
import API

/// The images that the simulated runtime knows.
enum ImageKind: String {
    /// Runs until it is stopped, and is ready after a second.
    case server
    /// Runs and never becomes ready.
    case broken
    /// Ends after a few seconds, nearly always with success.
    case work

    init(reference: String) { self = ImageKind(rawValue: String(reference.prefix { $0 != ":" })) ?? .server }
}

enum App: String, CaseIterable, Sendable {
    /// A Deployment with a Service and a disruption budget.
    case web
    /// A Deployment whose pods need much CPU and a node with a label.
    case heavy
    /// A Deployment with the strategy Recreate and at most one pod on each node.
    case spread
    /// A Deployment of one pod with a volume that only one node may write.
    case files
    /// A StatefulSet with a volume for each pod and a Service.
    case db
    /// A StatefulSet that starts its pods in parallel.
    case cache
    case agent, plain, batch, indexed, timer
    /// Like `db`, and it opts in to fencing.
    case fenced

    static let namespace = "shop"
    static let driver = "disks.example.com"
    /// Only users remove this finalizer.
    static let finalizer = "example.com/hold"

    var name: String { rawValue }

    var resource: GroupVersionResource {
        switch self {
        case .web, .heavy, .spread, .files: .deployments
        case .db, .cache, .fenced: .statefulSets
        case .agent: .daemonSets
        case .plain: .replicaSets
        case .batch, .indexed: .jobs
        case .timer: .cronJobs
        }
    }

    private var kind: String {
        switch self {
        case .web, .heavy, .spread, .files: "Deployment"
        case .db, .cache, .fenced: "StatefulSet"
        case .agent: "DaemonSet"
        case .plain: "ReplicaSet"
        case .batch, .indexed: "Job"
        case .timer: "CronJob"
        }
    }

    /// The field of the spec that users scale; nil: they do not scale it.
    var sizeField: String? {
        switch self {
        case .files, .agent, .timer: nil
        case .batch, .indexed: "parallelism"
        default: "replicas"
        }
    }

    var canRoll: Bool { [.deployments, .statefulSets, .daemonSets].contains(resource) }

    private var selector: JSON { ["matchLabels": ["app": .string(name)]] }

    var workload: JSON {
        var spec: JSON = ["template": template]
        if resource.group == "apps" { spec["selector"] = selector }
        if sizeField == "replicas" { spec["replicas"] = 3 }
        switch self {
        case .web: spec["strategy", "rollingUpdate"] = ["maxSurge": 1, "maxUnavailable": 0]
        case .files: spec["strategy", "rollingUpdate"] = ["maxSurge": 0, "maxUnavailable": 1]
        case .spread: spec["strategy", "type"] = "Recreate"
        case .db, .fenced: spec["volumeClaimTemplates"] = [["metadata": ["name": "data"], "spec": Self.claimSpec]]
        case .cache: spec["podManagementPolicy"] = "Parallel"
        case .batch, .indexed:
            (spec["completions"], spec["parallelism"], spec["backoffLimit"]) = (6, 2, 100)
            if self == .indexed { spec["completionMode"] = "Indexed" }
        case .timer: spec = ["schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": ["spec": spec]]
        case .heavy, .agent, .plain: break
        }
        return .manifest(resource, kind, name, spec: spec)
    }

    private var template: JSON {
        var container: JSON = ["name": "main", "image": "server:0"]
        var spec: JSON = ["terminationGracePeriodSeconds": 5]
        switch self {
        case .web, .db: container["readinessProbe"] = ["tcpSocket": ["port": 80], "periodSeconds": 2]
        case .heavy:
            container["resources", "requests", "cpu"] = "1500m"
            spec["nodeSelector"] = ["disk": "ssd"]
        case .spread:
            let term: JSON = ["labelSelector": selector, "topologyKey": "kubernetes.io/hostname"]
            spec["affinity", "podAntiAffinity", "requiredDuringSchedulingIgnoredDuringExecution"] = [term]
        case .files: spec["volumes"] = [["name": "data", "persistentVolumeClaim": ["claimName": .string(name)]]]
        case .batch, .indexed, .timer: (container["image"], spec["restartPolicy"]) = ("work:0", "Never")
        case .fenced: spec["nodeSelector"] = [FenceTerms.label: "true"]
        case .cache, .agent, .plain: break
        }
        spec["containers"] = [container]
        return ["metadata": ["labels": ["app": .string(name)]], "spec": spec]
    }

    static var claimSpec: JSON {
        ["accessModes": ["ReadWriteOnce"], "storageClassName": "disks", "resources": ["requests": ["storage": "1Gi"]]]
    }

    var service: JSON {
        .manifest(.services, "Service", name, spec: ["selector": ["app": .string(name)], "ports": [["port": 80]]])
    }

    /// The objects that are deployed before the workload.
    var companions: [(resource: GroupVersionResource, object: JSON)] {
        switch self {
        case .web:
            let spec: JSON = ["selector": selector, "minAvailable": 2]
            let budget = JSON.manifest(.podDisruptionBudgets, "PodDisruptionBudget", name, spec: spec)
            return [(.services, service), (.podDisruptionBudgets, budget)]
        case .db, .plain: return [(.services, service)]
        case .files:
            let claim = JSON.manifest(.persistentVolumeClaims, "PersistentVolumeClaim", name, spec: Self.claimSpec)
            return [(.persistentVolumeClaims, claim)]
        default: return []
        }
    }
}

extension JSON {
    static func manifest(_ resource: GroupVersionResource, _ kind: String, _ name: String, spec: JSON? = nil) -> JSON {
        var object: JSON = ["apiVersion": .string(resource.apiVersion), "kind": .string(kind)]
        object["metadata", "name"] = .string(name)
        object["spec"] = spec
        return object
    }
}
