// kube-apiserver never rewrites an object by itself, so a cluster that went through upgrades still has the versions in
// which earlier releases stored them. No I/O.
import API

enum OldVersions {
    /// They are decoded as `v1`. `OldFields` handles the fields whose number has changed, and `upgrade` those with
    /// another name or meaning.
    static let likeV1: Set<String> = [
        "networking.k8s.io/v1beta1", "storage.k8s.io/v1beta1", "resource.k8s.io/v1beta2",
        "apiregistration.k8s.io/v1beta1", "admissionregistration.k8s.io/v1beta1", "batch/v1beta1", "policy/v1beta1",
        "coordination.k8s.io/v1beta1", "discovery.k8s.io/v1beta1", "node.k8s.io/v1beta1", "scheduling.k8s.io/v1beta1",
        "rbac.authorization.k8s.io/v1beta1", "flowcontrol.apiserver.k8s.io/v1beta1",
        "flowcontrol.apiserver.k8s.io/v1beta2", "flowcontrol.apiserver.k8s.io/v1beta3", "extensions/v1beta1"
    ]
    /// The keys of kinds that Kubernetes has removed. No API shows or deletes them.
    static let removedPrefixes: [String] = ["/registry/podsecuritypolicy/", "/registry/podpresets/"]

    /// The version as which an object of `apiVersion` is decoded. Only Ingresses are read from the group `extensions`.
    static func served(_ apiVersion: String) -> String {
        guard likeV1.contains(apiVersion) else { return apiVersion }
        return apiVersion == "extensions/v1beta1" ? "networking.k8s.io/v1" : "\(apiVersion.prefix { $0 != "/" })/v1"
    }

    static func unreadable(_ apiVersion: String, _ kind: String) -> AdoptionError {
        AdoptionError(
            "it is stored as \(apiVersion), which Tern cannot read. Store it anew: "
                + "kubectl get \(kind.lowercased()) --all-namespaces -o json | kubectl replace -f -")
    }

    /// Gives an object that was stored in one of these versions, and was decoded as `v1`, the meaning that it had.
    static func upgrade(_ object: inout JSON) {
        switch object.kind {
        case "PriorityLevelConfiguration": upgradeShares(&object)
        case "PodDisruptionBudget": upgradeSelector(&object)
        case "EndpointSlice":
            guard let endpoints = object["endpoints"]?.array else { return }
            object["endpoints"] = .array(endpoints.map(upgradedEndpoint))
        case "Ingress": upgradeRules(&object)
        default: break
        }
    }

    /// Zero shares meant the default, unless an annotation kept them.
    private static func upgradeShares(_ level: inout JSON) {
        guard var limited = level["spec", "limited"], !limited.isNull else { return }
        let keepsZero: String = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares"
        let shares: Int64 = (limited["nominalConcurrencyShares"] ?? limited["assuredConcurrencyShares"])?.int ?? 0
        limited["assuredConcurrencyShares"] = nil
        limited["nominalConcurrencyShares"] = .int(shares == 0 && level.annotations[keepsZero] == nil ? 30 : shares)
        level["spec", "limited"] = limited
        if level.annotations[keepsZero] != nil { level["metadata", "annotations", keepsZero] = nil }
    }

    /// An empty selector matched no pod, and now matches all.
    private static func upgradeSelector(_ budget: inout JSON) {
        func selector(_ test: JSON) -> JSON {
            [
                "matchExpressions": [
                    ["key": "pdb.kubernetes.io/deprecated-v1beta1-empty-selector-match", "operator": test]
                ]
            ]
        }
        if budget["spec", "selector"] == [:] {
            budget["spec", "selector"] = selector("Exists")
        } else if budget["spec", "selector"] == selector("DoesNotExist") {
            budget["spec", "selector"] = [:]
        }
    }

    /// A path without a type had a default.
    private static func upgradeRules(_ ingress: inout JSON) {
        if let backend = ingress["spec", "backend"] {
            ingress["spec", "defaultBackend"] = upgradedBackend(backend)
            ingress["spec", "backend"] = nil
        }
        guard var rules = ingress["spec", "rules"]?.array else { return }
        for index in rules.indices {
            guard var paths = rules[index]["http", "paths"]?.array else { continue }
            for each in paths.indices {
                if paths[each]["pathType"]?.string == nil { paths[each]["pathType"] = "ImplementationSpecific" }
                paths[each]["backend"] = paths[each]["backend"].map(upgradedBackend)
            }
            rules[index]["http", "paths"] = .array(paths)
        }
        ingress["spec", "rules"] = .array(rules)
    }

    /// Only a backend that was stored as JSON still has its old fields.
    private static func upgradedBackend(_ old: JSON) -> JSON {
        var backend: JSON = old
        if let name = old["serviceName"]?.string, !name.isEmpty, let port = old["servicePort"] {
            backend["service"] = ["name": .string(name), "port": port.string == nil ? ["number": port] : ["name": port]]
        }
        backend["serviceName"] = nil
        backend["servicePort"] = nil
        return backend
    }

    private static func upgradedEndpoint(_ old: JSON) -> JSON {
        guard var topology = old["topology"] ?? old["deprecatedTopology"] else { return old }
        var endpoint: JSON = old
        endpoint["zone"] = topology["topology.kubernetes.io/zone"]
        topology["topology.kubernetes.io/zone"] = nil
        if topology["kubernetes.io/hostname"] == old["nodeName"] { topology["kubernetes.io/hostname"] = nil }
        endpoint["topology"] = nil
        endpoint["deprecatedTopology"] = topology == [:] ? .none : topology
        return endpoint
    }
}
