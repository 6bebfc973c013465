// Finds the desired replica counts of the controllers that own a disruption budget's pods: from the caches for built-in
// kinds, and through the `scale` subresource for others.

import API

struct ControllerSizes: Sendable {
    /// A controller's UID and desired replicas; `.success(nil)` if the controller does not exist.
    typealias Size = Result<ControllerScale?, DisruptionPlan.Failure>
    /// The cached kinds. The version is left empty, so that an owner matches in any version.
    private static let builtIn: Set = [
        GroupVersionKind("", "", "ReplicationController"), GroupVersionKind("apps", "", "ReplicaSet"),
        GroupVersionKind("apps", "", "StatefulSet"), GroupVersionKind("apps", "", "Deployment")
    ]

    let namespace: String
    let caches: Caches
    let scales: ScaleReader

    /// Looks up the replica count of each owner. Stops at the first failure, because the budget cannot be computed
    /// after that.
    func read(_ owners: [Owner]) async -> [Owner: Size] {
        var sizes: [Owner: Size] = [:]
        for owner in owners where sizes[owner] == nil {
            let size = if let cachedScale = cached(owner) { Size.success(cachedScale) } else { await readScale(owner) }
            sizes[owner] = size
            if case .failure = size { break }
        }
        return sizes
    }

    /// Looks up a built-in owner; nil if the caches lack it. A Deployment's ReplicaSet counts as that Deployment.
    private func cached(_ owner: Owner) -> ControllerScale? {
        var kind = GroupVersionKind(apiVersion: owner.apiVersion, kind: owner.kind)
        kind.version = ""
        guard Self.builtIn.contains(kind) else { return nil }
        let cache =
            switch kind.kind {
            case "ReplicationController": caches.replicationControllers
            case "ReplicaSet": caches.replicaSets
            case "StatefulSet": caches.statefulSets
            default: caches.deployments
            }
        guard let object = cache.get("\(namespace)/\(owner.name)"), object.uid == owner.uid else { return nil }
        if kind.kind == "ReplicaSet", let parent = Owner(object.controllerReference), parent.kind == "Deployment" {
            return cached(parent)
        }
        return ControllerScale(uid: object.uid, replicas: object.number("spec", "replicas", or: 1))
    }

    private func readScale(_ owner: Owner) async -> Size {
        let kind = GroupVersionKind(apiVersion: owner.apiVersion, kind: owner.kind)
        do throws(StatusError) {
            let target = try await scales.target(kind, namespace: namespace, name: owner.name)
            return .success(target.uid == owner.uid ? ControllerScale(uid: target.uid, replicas: target.replicas) : nil)
        } catch {
            guard error.isNotFound else { return .failure(DisruptionPlan.Failure(message: error.message)) }
            // A NotFound error with a name means that the object is missing. Without a name, the subresource is
            // missing.
            if error.status["details", "name"] != nil { return .success(nil) }
            let resource = scales.resources(of: kind).first?.groupResource ?? owner.kind
            let text = "\(resource) does not implement the scale subresource"
            return .failure(DisruptionPlan.Failure(message: text))
        }
    }
}
