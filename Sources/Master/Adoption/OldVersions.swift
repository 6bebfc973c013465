// kube-apiserver never rewrites an object by itself, so a cluster that went through upgrades still has the versions in
// which earlier releases stored them. No I/O.
import API

enum OldVersions {
    /// In protobuf, their fields have the numbers of `v1`. `upgrade` handles those whose name or meaning has changed.
    static let likeV1: Set<String> = [
        "networking.k8s.io/v1beta1", "storage.k8s.io/v1beta1", "resource.k8s.io/v1beta2",
        "apiregistration.k8s.io/v1beta1", "admissionregistration.k8s.io/v1beta1", "batch/v1beta1", "policy/v1beta1",
        "coordination.k8s.io/v1beta1", "discovery.k8s.io/v1beta1", "node.k8s.io/v1beta1", "scheduling.k8s.io/v1beta1",
        "rbac.authorization.k8s.io/v1beta1", "flowcontrol.apiserver.k8s.io/v1beta1",
        "flowcontrol.apiserver.k8s.io/v1beta2", "flowcontrol.apiserver.k8s.io/v1beta3"
    ]
    /// The keys of kinds that Kubernetes has removed. No API shows or deletes them.
    static let removedPrefixes: [String] = ["/registry/podsecuritypolicy/", "/registry/podpresets/"]

    static func unreadable(_ apiVersion: String, _ kind: String) -> AdoptionError {
        AdoptionError(
            "it is stored as \(apiVersion), which Tern cannot read. Store it anew: "
                + "kubectl get \(kind.lowercased()) --all-namespaces -o json | kubectl replace -f -")
    }

    /// Gives an object that was stored in `version`, and was decoded as `v1`, the meaning that it had.
    static func upgrade(_ object: inout JSON, from version: String) throws(AdoptionError) {
        switch object.kind {
        case "PriorityLevelConfiguration": upgradeShares(&object)
        case "PodDisruptionBudget": upgradeSelector(&object)
        case "EndpointSlice":
            guard let endpoints = object["endpoints"]?.array else { return }
            // The hints had the number that the zone has now.
            guard endpoints.allSatisfy({ $0["zone"] == nil }) else { throw unreadable(version, object.kind) }
            object["endpoints"] = .array(endpoints.map(upgradedEndpoint))
        // Its backends have other fields.
        case "Ingress": throw unreadable(version, object.kind)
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
