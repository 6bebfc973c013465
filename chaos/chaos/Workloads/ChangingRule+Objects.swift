// The objects of each rule of the workload `rules`, and the request that the rule decides. Each rule has a namespace of
// its own, so it affects no other rule or workload. An admission policy would change the path of every write.
import API
import ChaosCore

extension ChangingRule {
    struct Object {
        let resource: GroupVersionResource
        let namespace: String?
        let manifest: JSON

        var name: String { manifest.name }
    }

    struct Request {
        let method: String
        let target: String
        let headers: [(String, String)]
        let body: JSON?
    }

    private static let user: String = "chaos-tenant"
    private var namespace: String { "\(WorkSite.namespace)-\(rawValue.lowercased().filter(\.isLetter))" }

    /// All that must exist, in the order of creation.
    func objects(masters: [String]) -> [Object] {
        switch self {
        case .role, .binding:
            [namespaceObject, roleObject, bindingObject] + masters.map { object(.configMaps, $0) }
        case .podSecurity: [namespaceObject, object(.serviceAccounts, "default")]
        case .limitRange: [namespaceObject, subject]
        }
    }

    /// The object that `edit` changes.
    var subject: Object {
        switch self {
        case .role: roleObject
        case .binding: bindingObject
        case .podSecurity: namespaceObject
        case .limitRange: object(.limitRanges, "rule", ["spec": Self.limits("3Gi")])
        }
    }

    func edit(_ object: inout JSON, allows: Bool) {
        switch self {
        case .role: object["rules"] = Self.rights(to: allows ? "configmaps" : "endpoints")
        case .binding: object["subjects"] = Self.subjects(allows ? Self.user : "chaos-other")
        case .podSecurity:
            let level = allows ? "baseline" : "restricted"
            object["metadata", "labels", "pod-security.kubernetes.io/enforce"] = .string(level)
        case .limitRange: object["spec"] = Self.limits(allows ? "3Gi" : "1Gi")
        }
    }

    /// A read, a write or a dry run. Each master gets a ConfigMap of its own, so that the writes do not conflict.
    func request(through master: String, at now: Moment) -> Request {
        let target = "/api/v1/namespaces/\(namespace)/configmaps/\(master)"
        let headers = [("impersonate-user", Self.user), ("content-type", PatchType.merge.rawValue)]
        switch self {
        case .role: return Request(method: "GET", target: target, headers: headers, body: nil)
        case .binding:
            return Request(method: "PATCH", target: target, headers: headers, body: ["data": ["at": .string("\(now)")]])
        case .podSecurity: return dryRun("pods", ["containers": [["name": "web", "image": "tern.local/web:1"]]])
        case .limitRange:
            let spec: JSON = ["accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": "2Gi"]]]
            return dryRun("persistentvolumeclaims", spec)
        }
    }

    private func dryRun(_ plural: String, _ spec: JSON) -> Request {
        Request(
            method: "POST", target: "/api/v1/namespaces/\(namespace)/\(plural)?dryRun=All",
            headers: [("content-type", "application/json")], body: ["metadata": ["name": "trial"], "spec": spec])
    }

    private var namespaceObject: Object {
        Object(resource: .namespaces, namespace: nil, manifest: ["metadata": ["name": .string(namespace)]])
    }

    private var roleObject: Object { object(.roles, "rule", ["rules": Self.rights(to: "configmaps")]) }

    private var bindingObject: Object {
        let role: JSON = ["kind": "Role", "name": "rule"]
        return object(.roleBindings, "rule", ["roleRef": role, "subjects": Self.subjects(Self.user)])
    }

    private func object(_ resource: GroupVersionResource, _ name: String, _ fields: JSON = [:]) -> Object {
        var manifest = fields
        manifest["metadata", "name"] = .string(name)
        return Object(resource: resource, namespace: namespace, manifest: manifest)
    }

    private static func rights(to plural: String) -> JSON {
        [["apiGroups": [""], "resources": [.string(plural)], "verbs": ["get", "patch"]]]
    }

    private static func subjects(_ user: String) -> JSON { [["kind": "User", "name": .string(user)]] }

    private static func limits(_ storageMax: String) -> JSON {
        ["limits": [["type": "PersistentVolumeClaim", "max": ["storage": .string(storageMax)]]]]
    }
}
