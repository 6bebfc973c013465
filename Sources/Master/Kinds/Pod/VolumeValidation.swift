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
        let made = Set(volumes.filter { $0.has("ephemeral") }.map { "\(podName)-\($0[text: "name"])" })
        var known: [String: JSON] = [:]
        for (i, volume) in volumes.enumerated() {
            var found = Issues()
            sources(volume, at: path[i], &found)
            let name = volume[text: "name"]
            if name.isEmpty {
                found.required(path[i]["name"])
            } else {
                found.invalid(path[i]["name"], .string(name), Names.label(name))
            }
            if known[name] != nil { found.duplicate(path[i]["name"], .string(name)) }
            if found.isEmpty { known[name] = volume }
            issues.add(found.list)
            let claim = volume["persistentVolumeClaim", "claimName"]?.string ?? ""
            if !podName.isEmpty && made.contains(claim) {
                issues.invalid(
                    path[i]["persistentVolumeClaim"]["claimName"], .string(claim),
                    "must not reference a PVC that gets created for an ephemeral volume")
            }
        }
        return known
    }

    private func sources(_ volume: JSON, at path: FieldPath, _ issues: inout Issues) {
        let given = Self.sources.filter(volume.has)
        if given.isEmpty { issues.required(path, "must specify a volume type") }
        for (i, source) in given.enumerated() {
            if i > 0 {
                // Two names in Kubernetes' error messages differ from the field names.
                let shown = ["cephfs": "cephFS", "downwardAPI": "downwarAPI"][source] ?? source
                issues.forbidden(path[shown], "may not specify more than 1 volume type")
            } else {
                one(source, volume, at: path, &issues)
            }
        }
    }

    private func one(_ source: String, _ volume: JSON, at place: FieldPath, _ issues: inout Issues) {
        let value = volume[source] ?? [:]
        let path = place[source]
        switch source {
        case "hostPath": hostPath(value, at: path, &issues)
        case "emptyDir":
            if let limit = Quantity(value["sizeLimit"]), limit.isNegative {
                issues.forbidden(path["sizeLimit"], "SizeLimit field must be a valid resource quantity")
            }
        case "secret":
            issues.needText(value, "secretName", at: path)
            Self.files(value, at: path, &issues)
        case "configMap":
            issues.needText(value, "name", at: path)
            Self.files(value, at: path, &issues)
        case "downwardAPI":
            Self.mode(value["defaultMode"], at: path["defaultMode"], &issues)
            for item in value[list: "items"] { Self.downward(item, at: path, &issues) }
        case "projected": ProjectedValidation.check(value, at: path, &issues)
        case "persistentVolumeClaim": issues.needText(value, "claimName", at: path)
        case "csi": csi(value, at: path, &issues)
        case "ephemeral": ephemeral(value, volume[text: "name"], at: place, &issues)
        case "image":
            if pod != nil { issues.needText(value, "reference", at: path) }
            issues.needOneOf(value, "pullPolicy", ["Always", "IfNotPresent", "Never"], at: path)
        default: StorageValidation.check(source, volume, at: place, &issues)
        }
    }

    func hostPath(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let target = value[text: "path"]
        if target.isEmpty { return issues.required(path["path"]) }
        issues.noBacksteps(path["path"], target)
        let types = [
            "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket"
        ]
        issues.oneOf(path["type"], value["type"], types)
    }

    private func csi(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let driver = value[text: "driver"]
        if driver.isEmpty {
            issues.required(path["driver"])
        } else {
            if driver.utf8.count > 63 { issues.tooLong(path["driver"], bytesMax: 63) }
            issues.invalid(path["driver"], .string(driver), Names.dnsSubdomain(driver.lowercased()))
        }
        guard let secret = value["nodePublishSecretRef"], !secret.isNull else { return }
        let name = secret[text: "name"]
        if name.isEmpty {
            issues.required(path["nodePublishSecretRef"]["name"])
        } else {
            issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name))
        }
    }

    /// Checks a generic ephemeral volume, including the name of its claim, `<pod>-<volume>`.
    private func ephemeral(_ value: JSON, _ name: String, at place: FieldPath, _ issues: inout Issues) {
        let path = place["ephemeral"]["volumeClaimTemplate"]
        if let template = value["volumeClaimTemplate"], !template.isNull {
            ClaimValidation.template(template, at: path, &issues)
        } else {
            issues.required(path)
        }
        guard let pod = pod?[text: "name"], !pod.isEmpty, !name.isEmpty else { return }
        let claim = "\(pod)-\(name)"
        for problem in Names.dnsSubdomain(claim) {
            issues.invalid(place["name"], .string(name), "PVC name \(Go.quote(claim)): \(problem)")
        }
    }
}

// Checks of the files that a volume projects.
extension VolumeValidation {
    static func files(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        mode(value["defaultMode"], at: path["defaultMode"], &issues)
        for (i, item) in value[list: "items"].enumerated() { file(item, at: path["items"][i], &issues) }
    }

    /// Checks an item that maps a key of a ConfigMap or Secret to a file.
    static func file(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.needText(item, "key", at: path)
        relative(item, at: path, &issues)
        mode(item["mode"], at: path["mode"], &issues)
    }

    /// Checks an item of a downward API volume.
    static func downward(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        relative(item, at: path, &issues)
        if item.has("fieldRef") {
            DownwardValidation.field(item["fieldRef"] ?? [:], isVolume: true, at: path["fieldRef"], &issues)
            if item.has("resourceFieldRef") {
                issues.invalid(
                    path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously")
            }
        } else if let field = item["resourceFieldRef"], !field.isNull {
            DownwardValidation.resource(field, isVolume: true, at: path["resourceFieldRef"], &issues)
        } else {
            issues.required(path, "one of fieldRef and resourceFieldRef is required")
        }
        mode(item["mode"], at: path["mode"], &issues)
    }

    static func mode(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let bits = value?.int, bits < 0 || bits > 0o777 else { return }
        issues.invalid(path, .int(bits), "must be a number between 0 and 0777 (octal), both inclusive")
    }

    /// Checks the path of a file inside a volume.
    static func relative(_ item: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.needText(item, "path", at: path)
        issues.notReserved(path["path"], item[text: "path"])
    }
}
