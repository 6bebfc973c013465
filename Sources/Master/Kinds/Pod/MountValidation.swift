// Validation of a container's `volumeMounts` and `volumeDevices`.
import API
import Objects

struct MountValidation {
    /// The pod's valid volumes by name.
    var volumes: [String: JSON]

    func check(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        let mounts = container[list: "volumeMounts"]
        let devices = container[list: "volumeDevices"]
        validateMounts(mounts, beside: devices, of: container, at: path["volumeMounts"], &issues)
        validateDevices(devices, beside: mounts, at: path["volumeDevices"], &issues)
    }

    /// Checks a container's volume mounts. As in Kubernetes, some errors omit the index from their path.
    private func validateMounts(
        _ mounts: [JSON], beside devices: [JSON], of container: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        let deviceNames = Set(devices.map { $0[text: "name"] })
        let devicePaths = Set(devices.map { $0[text: "devicePath"] })
        var targets = Set<String>()
        for (i, mount) in mounts.enumerated() {
            let name = mount[text: "name"]
            let target = mount[text: "mountPath"]
            issues.requireString(mount, "name", at: path[i])
            if volumes[name] == nil { issues.notFound(path[i]["name"], .string(name)) }
            issues.requireString(mount, "mountPath", at: path[i])
            if !targets.insert(target).inserted {
                issues.invalid(path[i]["mountPath"], .string(target), "must be unique")
            }
            if deviceNames.contains(name) {
                issues.invalid(path[i]["name"], .string(name), "must not already exist in volumeDevices")
            }
            if devicePaths.contains(target) {
                issues.invalid(
                    path[i]["mountPath"], .string(target), "must not already exist as a path in volumeDevices")
            }
            validateSubPath(mount, at: path, index: i, &issues)
            validatePropagation(mount, of: container, at: path["mountPropagation"], &issues)
            validateRecursiveReadOnly(mount, at: path["recursiveReadOnly"], &issues)
        }
    }

    private func validateSubPath(_ mount: JSON, at path: FieldPath, index: Int, _ issues: inout Issues) {
        let literalPath = mount[text: "subPath"]
        let expression = mount[text: "subPathExpr"]
        if !literalPath.isEmpty { issues.validateDescendingPath(path["subPath"], literalPath) }
        if expression.isEmpty { return }
        if !literalPath.isEmpty {
            issues.invalid(
                path[index]["subPathExpr"], .string(expression), "subPathExpr and subPath are mutually exclusive")
        }
        issues.validateDescendingPath(path["subPathExpr"], expression)
    }

    private func validatePropagation(_ mount: JSON, of container: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path, mount["mountPropagation"], ["Bidirectional", "HostToContainer", "None"])
        if mount["mountPropagation"] == "Bidirectional" && container["securityContext", "privileged"] != true {
            issues.forbidden(path, "Bidirectional mount propagation is available only to privileged containers")
        }
    }

    private func validateRecursiveReadOnly(_ mount: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let mode = mount["recursiveReadOnly"]?.string, mode != "Disabled" else { return }
        issues.oneOf(path, .string(mode), ["Disabled", "Enabled", "IfPossible"])
        guard ["Enabled", "IfPossible"].contains(mode) else { return }
        if mount["readOnly"] != true { issues.forbidden(path, "may only be specified when readOnly is true") }
        if let propagation = mount["mountPropagation"]?.string, propagation != "None" {
            issues.forbidden(path, "may only be specified when mountPropagation is None or not specified")
        }
    }

    private func validateDevices(_ devices: [JSON], beside mounts: [JSON], at path: FieldPath, _ issues: inout Issues) {
        let mountNames = Set(mounts.map { $0[text: "name"] })
        let mountPaths = Set(mounts.map { $0[text: "mountPath"] })
        var names = Set<String>()
        var targets = Set<String>()
        for (i, device) in devices.enumerated() {
            let name = device[text: "name"]
            issues.requireString(device, "name", at: path[i])
            if names.contains(name) { issues.invalid(path[i]["name"], .string(name), "must be unique") }
            if let volume = volumes[name] {
                if !volume.has("persistentVolumeClaim") && !volume.has("ephemeral") {
                    issues.invalid(
                        path[i]["name"], .string(name),
                        "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode")
                }
            } else {
                issues.notFound(path[i]["name"], .string(name))
            }
            validateDevicePath(device[text: "devicePath"], in: &targets, at: path[i]["devicePath"], &issues)
            if mountNames.contains(name) {
                issues.invalid(path[i]["name"], .string(name), "must not already exist in volumeMounts")
            }
            if mountPaths.contains(device[text: "devicePath"]) {
                issues.invalid(
                    path[i]["devicePath"], .string(device[text: "devicePath"]),
                    "must not already exist as a path in volumeMounts")
            }
            if !name.isEmpty { names.insert(name) }
        }
    }

    /// `targets` collects the device paths that the container has used so far.
    private func validateDevicePath(
        _ target: String, in targets: inout Set<String>, at path: FieldPath, _ issues: inout Issues
    ) {
        if target.isEmpty { issues.required(path) }
        if targets.contains(target) { issues.invalid(path, .string(target), "must be unique") }
        if target.pathSteps.contains("..") {
            issues.invalid(path, .string(target), "can not contain backsteps ('..')")
        } else {
            targets.insert(target)
        }
    }
}
