// The scale subresource: `autoscaling/v1 Scale` made from an object with `spec.replicas`. No I/O.
import API

package enum Scale {
    package static let kind = GroupVersionKind("autoscaling", "v1", "Scale")

    /// Builds the Scale of an object. For a custom resource, the CRD gives the paths of the replica counts and the
    /// selector.
    package static func of(_ object: JSON, _ resource: ResourceSchema) -> JSON {
        let paths = resource.custom?.traits.scale
        var metadata: JSON = [:]
        for key in ["name", "namespace", "uid", "resourceVersion", "creationTimestamp"] {
            metadata[key] = object["metadata", key]
        }
        let currentReplicas = object.value(at: paths?.statusReplicas ?? ["status", "replicas"])
        var status: JSON = ["replicas": .int(currentReplicas?.int ?? 0)]
        // A built-in kind has a label selector; a custom resource has it as a string, at the path that its CRD names.
        let selector =
            resource.custom == nil ? selector(object) : paths?.selector.flatMap { object.value(at: $0)?.string } ?? ""
        if !selector.isEmpty { status["selector"] = .string(selector) }
        var spec: JSON = [:]
        if let replicas = object.value(at: replicas(resource))?.int, replicas != 0 { spec["replicas"] = .int(replicas) }
        return ["kind": "Scale", "apiVersion": "autoscaling/v1", "metadata": metadata, "spec": spec, "status": status]
    }

    /// The path of the desired number of replicas.
    package static func replicas(_ resource: ResourceSchema) -> [String] {
        resource.custom?.traits.scale?.specReplicas ?? ["spec", "replicas"]
    }

    private static func selector(_ object: JSON) -> String {
        guard let specSelector = object["spec", "selector"] else { return "" }
        if object.kind == "ReplicationController" {
            return specSelector.stringMap.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(
                separator: ",")
        }
        do { return try LabelSelector(object: specSelector).text } catch { return "" }
    }
}
