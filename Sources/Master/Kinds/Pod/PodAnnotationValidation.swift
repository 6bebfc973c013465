// Validates the annotations that the server interprets on pods and templates. A security profile in a deprecated
// annotation must match the field that replaced it.
import API
import Objects

package enum PodAnnotationValidation {
    package static let seccompPod = "seccomp.security.alpha.kubernetes.io/pod"
    /// The prefix of an annotation key; the container's name follows it.
    package static let seccompContainer = "container.seccomp.security.alpha.kubernetes.io/"
    private static let deletionCost = "controller.kubernetes.io/pod-deletion-cost"

    /// Checks the annotations of a pod or a pod template.
    static func check(_ pod: JSON, at path: FieldPath, _ issues: inout Issues) {
        let annotations = pod.annotations
        // `ComponentPod.mirror` is the annotation `kubernetes.io/config.mirror`.
        if let mirrorValue = annotations[ComponentPod.mirror], (pod["spec", "nodeName"]?.string ?? "").isEmpty {
            issues.invalid(
                path.key(ComponentPod.mirror), .string(mirrorValue),
                "must set spec.nodeName if mirror pod annotation is set")
        }
        if let cost = annotations[deletionCost], !isValidDeletionCost(cost) {
            issues.invalid(path.key(deletionCost), .string(cost), "must be a 32bit integer")
        }
        for (key, value) in annotations.sorted(by: { $0.key < $1.key }) {
            if key == seccompPod || key.hasPrefix(seccompContainer) {
                validateSeccompAnnotation(value, at: path[key], &issues)
            } else if key.hasPrefix(AppArmorAnnotation.prefix) {
                validateAppArmorAnnotation(key, value, pod["spec"] ?? [:], at: path.key(key), &issues)
            }
        }
    }

    private static func isValidDeletionCost(_ text: String) -> Bool {
        // Kubernetes accepts no plus sign and no leading zero.
        Int32(text) != nil && text.first != "+" && (text == "0" || text.first != "0")
    }

    private static func validateSeccompAnnotation(_ value: String, at path: FieldPath, _ issues: inout Issues) {
        if ["runtime/default", "docker/default", "unconfined"].contains(value) { return }
        if value.hasPrefix("localhost/") {
            issues.validateDescendingPath(path, String(value.dropFirst("localhost/".count)))
        } else {
            issues.invalid(path, .string(value), "must be a valid seccomp profile")
        }
    }

    private static func validateAppArmorAnnotation(
        _ key: String, _ value: String, _ spec: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        let name = String(key.dropFirst(AppArmorAnnotation.prefix.count))
        if !ContainerValidation.all(of: spec, at: .root).contains(where: { $0.value[text: "name"] == name }) {
            issues.invalid(path, .string(name), "container not found")
        }
        if !value.isEmpty && !["runtime/default", "unconfined"].contains(value) && !value.hasPrefix("localhost/") {
            issues.invalid(path, .string(value), "invalid AppArmor profile name: \(Go.quote(value))")
        }
    }

    /// Checks that the seccomp and AppArmor profiles in annotations match those in fields. `path` is the spec's field
    /// path.
    static func validateProfilesMatchFields(_ pod: JSON, at path: FieldPath, _ issues: inout Issues) {
        let spec = pod["spec"] ?? [:]
        let annotations = pod.annotations
        let podLevel = spec["securityContext"]
        if let annotation = annotations[seccompPod], let profile = podLevel?["seccompProfile"] {
            let values = ["runtime/default", "docker/default"]
            validateProfileMatches(
                annotation, profile, values, "seccomp", at: path["securityContext"]["seccompProfile"], &issues)
        }
        let containers = ContainerValidation.all(of: spec, at: path)
        for container in containers {
            guard let annotation = annotations[seccompContainer + container.value[text: "name"]],
                let profile = container.value["securityContext", "seccompProfile"]
            else { continue }
            validateProfileMatches(
                annotation, profile, ["runtime/default", "docker/default"], "seccomp",
                at: container.path["securityContext"]["seccompProfile"], &issues)
        }
        if spec["os", "name"] == "windows" { return }
        for container in containers {
            guard let annotation = annotations[AppArmorAnnotation.prefix + container.value[text: "name"]],
                let profile = container.value["securityContext", "appArmorProfile"] ?? podLevel?["appArmorProfile"]
            else { continue }
            validateProfileMatches(
                annotation, profile, ["runtime/default"], "apparmor",
                at: container.path["securityContext"]["appArmorProfile"], &issues)
        }
    }

    /// Compares an annotation with a profile field. `runtimeDefaultValues` are the annotation values that mean
    /// `RuntimeDefault`; `profileKind` is for the message.
    private static func validateProfileMatches(
        _ annotation: String, _ profile: JSON, _ runtimeDefaultValues: [String], _ profileKind: String,
        at path: FieldPath,
        _ issues: inout Issues
    ) {
        let isSameType =
            switch profile[text: "type"] {
            case "Unconfined": annotation == "unconfined"
            case "RuntimeDefault": runtimeDefaultValues.contains(annotation)
            case "Localhost": annotation.hasPrefix("localhost/")
            default: true
            }
        if !isSameType {
            issues.forbidden(path["type"], "\(profileKind) type in annotation and field must match")
        } else if profile["type"] == "Localhost", annotation != "localhost/\(profile[text: "localhostProfile"])" {
            issues.forbidden(path["localhostProfile"], "\(profileKind) profile in annotation and field must match")
        }
    }
}

/// The deprecated annotation that sets a container's AppArmor profile, which the `appArmorProfile` field has replaced.
package enum AppArmorAnnotation {
    package static let prefix = "container.apparmor.security.beta.kubernetes.io/"

    /// Converts an AppArmor annotation to the value of the profile field; nil if it names no profile.
    static func profile(_ annotation: String) -> JSON? {
        switch annotation {
        case "unconfined": return ["type": "Unconfined"]
        case "runtime/default": return ["type": "RuntimeDefault"]
        default:
            let name = annotation.dropFirst("localhost/".count)
            guard annotation.hasPrefix("localhost/"), !name.isEmpty else { return nil }
            return ["type": "Localhost", "localhostProfile": .string(String(name))]
        }
    }

    static func warning(_ container: String, at root: FieldPath) -> String {
        let annotationsPath = root["metadata"]["annotations"].key(prefix + container).text
        return "\(annotationsPath): deprecated since v1.30; use the \"appArmorProfile\" field instead"
    }

    /// Copies a new pod's AppArmor annotations into its `appArmorProfile` fields, and returns deprecation warnings.
    static func copyToFields(_ pod: inout JSON) -> [String] {
        let annotations = pod.annotations.filter { $0.key.hasPrefix(prefix) }
        guard !annotations.isEmpty, pod["spec", "os", "name"] != "windows", var spec = pod["spec"] else { return [] }
        let podLevel = spec["securityContext", "appArmorProfile"]
        var warnings: [String] = []
        for list in ["initContainers", "containers", "ephemeralContainers"] {
            spec.editElements(list) { container in
                let name = container[text: "name"]
                guard let annotation = annotations[prefix + name],
                    container["securityContext", "appArmorProfile"] == nil
                else { return }
                var problems = Issues()
                let annotatedProfile = profile(annotation)
                SecurityValidation.validateAppArmorProfile(annotatedProfile, at: .root, &problems)
                let isValid = annotatedProfile != nil && problems.isEmpty
                // The container inherits this profile from the pod, so it needs no field and no warning.
                if isValid && annotatedProfile == podLevel { return }
                if isValid { container["securityContext", "appArmorProfile"] = annotatedProfile }
                warnings.append(warning(name, at: .root))
            }
        }
        pod["spec"] = spec
        return warnings
    }
}
