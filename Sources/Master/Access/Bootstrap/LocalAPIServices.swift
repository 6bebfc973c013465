// The APIServices for the API groups that the masters serve themselves, as `kubectl get apiservices` shows them. The
// leading master maintains them. A label distinguishes them from APIServices that users created. No I/O.
import API

package enum LocalAPIServices {
    /// The label of the APIServices that masters maintain. Its value is `onstart` for built-in groups, which are only
    /// created, and `true` for custom resources, which are also kept up to date.
    static let label = "kube-aggregator.kubernetes.io/automanaged"
    /// The `groupPriorityMinimum` and `versionPriority` of custom resources.
    package static let customPriority: (group: Int64, version: Int64) = (1000, 100)

    package enum Change: Hashable, Sendable {
        case create(JSON)
        case update(JSON)
        case delete(name: String, uid: String)
    }

    /// Groups in Kubernetes' order, best first, with their priorities.
    private static let groupPriorities: [String: Int64] = [
        "": 18000, "apps": 17800, "events.k8s.io": 17750, "authentication.k8s.io": 17700,
        "authorization.k8s.io": 17600, "autoscaling": 17500, "batch": 17400, "certificates.k8s.io": 17300,
        "networking.k8s.io": 17200, "policy": 17100, "rbac.authorization.k8s.io": 17000, "storage.k8s.io": 16800,
        "apiextensions.k8s.io": 16700, "admissionregistration.k8s.io": 16700, "scheduling.k8s.io": 16600,
        "coordination.k8s.io": 16500, "node.k8s.io": 16300, "discovery.k8s.io": 16200, "resource.k8s.io": 16200,
        "flowcontrol.apiserver.k8s.io": 16100
    ]

    private static let otherGroupPriority: Int64 = 16000

    /// The priority of a version within its group; higher is preferred. The numbers are kube-apiserver's.
    private static func versionPriority(_ group: String, _ version: String) -> Int64 {
        switch (group, version) {
        case ("", _): 1
        case ("autoscaling", "v2"): 30
        case ("flowcontrol.apiserver.k8s.io", "v1"), ("resource.k8s.io", "v1"): 21
        case (_, let version) where version.contains("alpha"): 1
        case (_, let version) where version.contains("beta"): 9
        default: 15
        }
    }

    /// Builds one APIService for each served group and version. As in Kubernetes, `apiregistration.k8s.io` itself has
    /// none.
    static func wanted(_ served: [ResourceSchema]) -> [JSON] {
        var seen: Set<String> = []
        var wanted: [JSON] = []
        for resource in served where resource.group != "apiregistration.k8s.io" {
            let name = "\(resource.version).\(resource.group)"
            guard seen.insert(name).inserted else { continue }
            let isCustom = resource.custom != nil
            let group = isCustom ? customPriority.group : groupPriorities[resource.group] ?? otherGroupPriority
            let version =
                isCustom ? customPriority.version : versionPriority(resource.group, resource.version)
            wanted.append([
                "kind": "APIService", "apiVersion": "apiregistration.k8s.io/v1",
                "metadata": ["name": .string(name), "labels": [label: isCustom ? "true" : "onstart"]],
                "spec": [
                    "group": .string(resource.group), "version": .string(resource.version),
                    "groupPriorityMinimum": .int(group), "versionPriority": .int(version)
                ]
            ])
        }
        return wanted
    }

    /// The changes from the current objects to the wanted ones. Objects without the label belong to users.
    package static func changes(_ served: [ResourceSchema], present: [JSON]) -> [Change] {
        let wanted = wanted(served)
        let presentByName = Dictionary(present.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        var changes: [Change] = []
        for object in wanted {
            guard let old = presentByName[object.name] else {
                changes.append(.create(object))
                continue
            }
            let names = ["group", "version", "groupPriorityMinimum", "versionPriority", "service"]
            if old.labels[label] == "true", names.contains(where: { old["spec", $0] != object["spec", $0] }) {
                var updated = old
                updated["spec"] = object["spec"]
                changes.append(.update(updated))
            }
        }
        let names = Set(wanted.map(\.name))
        for old in present where old.labels[label] != nil && !names.contains(old.name) {
            changes.append(.delete(name: old.name, uid: old.uid))
        }
        return changes
    }
}

extension Bootstrap {
    /// Maintains an APIService for each group and version that the masters serve themselves.
    package func reconcileLocalAPIServices(_ served: [ResourceSchema]) async throws(StatusError) {
        let present = try await client.list(.apiServices, namespace: nil, ListOptions()).items
        for change in LocalAPIServices.changes(served, present: present) {
            do throws(StatusError) {
                switch change {
                case .create(let object): try await create(.apiServices, object)
                case .update(let object):
                    _ = try await client.update(.apiServices, namespace: nil, name: object.name, object)
                case .delete(let name, let uid):
                    try await client.delete(.apiServices, namespace: nil, name: name, DeleteOptions(uid: uid))
                }
            } catch { if !error.isNotFound && !error.isConflict { throw error } }
        }
    }

    /// Maintains `kube-system/extension-apiserver-authentication`, which contains the CAs that aggregated servers
    /// trust.
    package func reconcileAuthenticationConfigMap() async throws(StatusError) {
        guard !configuration.clientAuthority.isEmpty else { return }
        let name = "extension-apiserver-authentication"
        let data: JSON = [
            "client-ca-file": .string(configuration.clientAuthority),
            "requestheader-allowed-names": .string("[\"\(Self.frontProxyName)\"]"),
            "requestheader-client-ca-file": .string(configuration.frontProxyAuthority),
            "requestheader-extra-headers-prefix": "[\"X-Remote-Extra-\"]",
            "requestheader-group-headers": "[\"X-Remote-Group\"]",
            "requestheader-uid-headers": "[\"X-Remote-Uid\"]",
            "requestheader-username-headers": "[\"X-Remote-User\"]"
        ]
        let wanted: JSON = [
            "kind": "ConfigMap", "apiVersion": "v1",
            "metadata": ["name": .string(name), "namespace": "kube-system"], "data": data
        ]
        try await apply(.configMaps, wanted) { $0["data"] }
    }

    /// The common name of the certificate with which masters forward requests to aggregated API servers.
    package static let frontProxyName = "front-proxy-client"
    /// The user name in the certificate with which masters ask each other for their status.
    package static let masterName = "system:tern-master"
}
