// What the volumes of a pod mean for a second copy of it, and for its end. A type of volume that is not listed here
// counts as one that outlives the pod.
import API
import LocalVolumes

struct PodVolumes: Sendable {
    /// These show objects or images.
    private static let derived: Set<String> = ["configMap", "secret", "downwardAPI", "projected", "image"]
    /// Each pod has its own, which ends with it.
    private static let scratch: Set<String> = ["emptyDir", "ephemeral", "gitRepo"]

    /// Whether a container can write to a volume that outlives the pod.
    private(set) var writesLasting: Bool = false
    /// Whether the pod has files that a copy on another node would lack.
    private(set) var hasFilesOnNode: Bool = false

    init(_ spec: JSON) {
        for volume in spec["volumes"]?.elements ?? [] {
            // The default type is emptyDir.
            let source = volume.object?.members.first { $0.key != "name" && !$0.value.isNull }
            let type: String = source?.key ?? "emptyDir"
            if Self.scratch.contains(type) || type == "hostPath" { hasFilesOnNode = true }
            if Self.derived.contains(type) || Self.scratch.contains(type) || source?.value["readOnly"] == true {
                continue
            }
            if PodMounts.isWritten(volume["name"], in: spec) { writesLasting = true }
        }
    }
}
