// What the containers of a pod can do with one of its volumes. No I/O.
import API

package enum PodMounts {
    /// Whether any container of the pod's `spec` has the volume of this name without `readOnly`.
    package static func isWritten(_ name: JSON?, in spec: JSON) -> Bool {
        let containers: [JSON] = ["containers", "initContainers", "ephemeralContainers"].flatMap { list(spec, $0) }
        let uses: [JSON] = containers.flatMap { list($0, "volumeMounts") + list($0, "volumeDevices") }
        return uses.contains { $0["name"] == name && $0["readOnly"]?.bool != true }
    }

    private static func list(_ object: JSON, _ key: String) -> [JSON] { object[key]?.elements ?? [] }
}
