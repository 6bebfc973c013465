// The PersistentVolumeClaims that a pod uses, as the controllers cache them.
import API

/// The claims that a pod uses.
package struct PodClaims: Sendable, Hashable {
    /// Claims that the pod names.
    package var named: [String] = []
    /// Claims of the pod's ephemeral volumes.
    package var ephemeral: [String] = []

    package init(_ json: JSON) {
        for volume in json["spec", "volumes"]?.elements ?? [] {
            if let name = volume["persistentVolumeClaim", "claimName"]?.string { named.append(name) }
            if volume["ephemeral"] != nil { ephemeral.append("\(json.name)-\(volume["name"]?.string ?? "")") }
        }
    }

    package var all: [String] { named + ephemeral }
}
