// Validation of a pod's volumes: unique names, exactly one source each, and the required fields of each source.
// Projected volumes, claims and storage systems have their own files.
import API
import Objects

struct VolumeValidation {
    /// The pod's metadata; nil for a template.
    var pod: JSON?

    /// The volume sources, in the order in which upstream checks them.
    private static let sources = [
        "emptyDir", "hostPath", "gitRepo", "gcePersistentDisk", "awsElasticBlockStore", "secret", "nfs", "iscsi",
        "glusterfs", "flocker", "persistentVolumeClaim", "rbd", "cinder", "cephfs", "quobyte", "downwardAPI", "fc",
        "flexVolume", "configMap", "azureFile", "vsphereVolume", "photonPersistentDisk", "portworxVolume", "azureDisk",
        "storageos", "projected", "scaleIO", "csi", "ephemeral", "image"
    ]

    /// Returns the volumes that are well-formed, by name.
    func check(_ volumes: JSON?, at path: FieldPath, _ issues: inout Issues) -> [String: JSON] {
        let volumes = volumes?.elements ?? []
        let podName = pod?[text: "name"] ?? ""
        let ephemeralClaimNames = Set(volumes.filter { $0.has("ephemeral") }.map { "\(podName)-\($0[text: "name"])" })
        var validVolumes: [String: JSON] = [:]
        for (i, volume) in volumes.enumerated() {
            var volumeIssues = Issues()
            validateExactlyOneSource(volume, at: path[i], &volumeIssues)
            let name = volume[text: "name"]
            volumeIssues.requireName(path[i]["name"], name, Names.label)
            if validVolumes[name] != nil { volumeIssues.duplicate(path[i]["name"], .string(name)) }
            if volumeIssues.isEmpty { validVolumes[name] = volume }
            issues.add(volumeIssues.list)
            let claim = volume["persistentVolumeClaim", "claimName"]?.string ?? ""
            if !podName.isEmpty && ephemeralClaimNames.contains(claim) {
                issues.invalid(
                    path[i]["persistentVolumeClaim"]["claimName"], .string(claim),
                    "must not reference a PVC that gets created for an ephemeral volume")
            }
        }
        return validVolumes
    }

    private func validateExactlyOneSource(_ volume: JSON, at path: FieldPath, _ issues: inout Issues) {
        let setSources = Self.sources.filter(volume.has)
        if setSources.isEmpty { issues.required(path, "must specify a volume type") }
        for (i, source) in setSources.enumerated() {
            if i > 0 {
                // Two names in Kubernetes' error messages differ from the field names.
                let printedName = ["cephfs": "cephFS", "downwardAPI": "downwarAPI"][source] ?? source
                issues.forbidden(path[printedName], "may not specify more than 1 volume type")
            } else {
                validateSource(source, volume, at: path, &issues)
            }
        }
    }

    private func validateSource(_ source: String, _ volume: JSON, at volumePath: FieldPath, _ issues: inout Issues) {
        let value = volume[source] ?? [:]
        let path = volumePath[source]
        switch source {
        case "hostPath": validateHostPath(value, at: path, &issues)
        case "emptyDir":
            if let limit = Quantity(value["sizeLimit"]), limit.isNegative {
                issues.forbidden(path["sizeLimit"], "SizeLimit field must be a valid resource quantity")
            }
        case "secret":
            issues.requireString(value, "secretName", at: path)
            Self.validateKeyItems(value, at: path, &issues)
        case "configMap":
            issues.requireString(value, "name", at: path)
            Self.validateKeyItems(value, at: path, &issues)
        case "downwardAPI":
            Self.validateFileMode(value["defaultMode"], at: path["defaultMode"], &issues)
            for item in value[list: "items"] { Self.validateDownwardAPIItem(item, at: path, &issues) }
        case "projected": ProjectedValidation.check(value, at: path, &issues)
        case "persistentVolumeClaim": issues.requireString(value, "claimName", at: path)
        case "csi": validateCSI(value, at: path, &issues)
        case "ephemeral": validateEphemeral(value, volume[text: "name"], at: volumePath, &issues)
        case "image":
            if pod != nil { issues.requireString(value, "reference", at: path) }
            issues.requireOneOf(value, "pullPolicy", ["Always", "IfNotPresent", "Never"], at: path)
        default: StorageValidation.check(source, volume, at: volumePath, &issues)
        }
    }

    func validateHostPath(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let target = value[text: "path"]
        if target.isEmpty { return issues.required(path["path"]) }
        issues.validateNoBacksteps(path["path"], target)
        let types = [
            "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"
        ]
        issues.oneOf(path["type"], value["type"], types)
    }

    private func validateCSI(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        DriverNames.check(value[text: "driver"], at: path["driver"], &issues)
        guard let secret = value["nodePublishSecretRef"], !secret.isNull else { return }
        let name = secret[text: "name"]
        if name.isEmpty {
            issues.required(path["nodePublishSecretRef"]["name"])
        } else {
            issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name))
        }
    }

    /// Checks a generic ephemeral volume, including the name of its claim, `<pod>-<volume>`.
    private func validateEphemeral(_ value: JSON, _ name: String, at volumePath: FieldPath, _ issues: inout Issues) {
        let path = volumePath["ephemeral"]["volumeClaimTemplate"]
        if let template = value["volumeClaimTemplate"], !template.isNull {
            ClaimValidation.validateTemplate(template, at: path, &issues)
        } else {
            issues.required(path)
        }
        guard let pod = pod?[text: "name"], !pod.isEmpty, !name.isEmpty else { return }
        let claim = "\(pod)-\(name)"
        for problem in Names.dnsSubdomain(claim) {
            issues.invalid(volumePath["name"], .string(name), "PVC name \(Go.quote(claim)): \(problem)")
        }
    }
}

// Checks of the files that a volume projects.
extension VolumeValidation {
    static func validateKeyItems(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateFileMode(value["defaultMode"], at: path["defaultMode"], &issues)
        for (i, item) in value[list: "items"].enumerated() { validateKeyItem(item, at: path["items"][i], &issues) }
    }

    /// Checks an item that maps a key of a ConfigMap or Secret to a file.
    static func validateKeyItem(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireString(item, "key", at: path)
        validateFilePath(item, at: path, &issues)
        validateFileMode(item["mode"], at: path["mode"], &issues)
    }

    /// Checks an item of a downward API volume.
    static func validateDownwardAPIItem(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateFilePath(item, at: path, &issues)
        if item.has("fieldRef") {
            DownwardAPIValidation.validateFieldRef(
                item["fieldRef"] ?? [:], isVolume: true, at: path["fieldRef"], &issues)
            if item.has("resourceFieldRef") {
                issues.invalid(
                    path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously")
            }
        } else if let field = item["resourceFieldRef"], !field.isNull {
            DownwardAPIValidation.validateResourceFieldRef(field, isVolume: true, at: path["resourceFieldRef"], &issues)
        } else {
            issues.required(path, "one of fieldRef and resourceFieldRef is required")
        }
        validateFileMode(item["mode"], at: path["mode"], &issues)
    }

    static func validateFileMode(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let bits = value?.int, bits < 0 || bits > 0o777 else { return }
        issues.invalid(path, .int(bits), "must be a number between 0 and 0777 (octal), both inclusive")
    }

    /// Checks the path of a file inside a volume.
    static func validateFilePath(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireString(item, "path", at: path)
        issues.validateNonReservedPath(path["path"], item[text: "path"])
    }
}
