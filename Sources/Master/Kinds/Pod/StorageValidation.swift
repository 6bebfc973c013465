// Validation of in-tree volume sources that name a storage system directly, such as iSCSI. Most checks are lists of
// required fields. Kubernetes keeps these sources in its API although their drivers were removed.
import API
import Objects

enum StorageValidation {
    private static let needed: [String: [String]] = [
        "gitRepo": ["repository"], "gcePersistentDisk": ["pdName"], "awsElasticBlockStore": ["volumeID"],
        "nfs": ["server", "path"], "iscsi": ["targetPortal"], "glusterfs": ["endpoints", "path"],
        "cinder": ["volumeID"], "flexVolume": ["driver"], "azureFile": ["secretName", "shareName"],
        "vsphereVolume": ["volumePath"], "photonPersistentDisk": ["pdID"], "portworxVolume": ["volumeID"],
        "azureDisk": ["diskName", "diskURI"], "scaleIO": ["gateway", "system", "volumeName"]
    ]

    static func check(_ source: String, _ volume: JSON, at place: FieldPath, _ issues: inout Issues) {
        let value = volume[source] ?? [:]
        // Kubernetes' error messages use an old name for one of these fields.
        let path = place[source == "gcePersistentDisk" ? "persistentDisk" : source]
        for member in needed[source] ?? [] { issues.needText(value, member, at: path) }
        switch source {
        case "gitRepo": issues.descending(path["directory"], value[text: "directory"])
        case "gcePersistentDisk", "awsElasticBlockStore":
            if let part = value["partition"]?.int, part < 0 || part > 255 {
                issues.invalid(path["partition"], .int(part), "must be between 1 and 255, inclusive")
            }
        case "nfs":
            if !value[text: "path"].hasPrefix("/") {
                issues.invalid(path["path"], .string(value[text: "path"]), "must be an absolute path")
            }
        case "iscsi": iscsi(value, volume[text: "name"], at: place, &issues)
        case "flocker": flocker(value, at: path, &issues)
        case "rbd": rbd(value, at: path, &issues)
        case "cephfs": if value[list: "monitors"].isEmpty { issues.required(path["monitors"]) }
        case "cinder", "storageos": secret(source, value, at: path, &issues)
        case "quobyte": quobyte(value, at: path, &issues)
        case "fc": fibreChannel(value, at: path, &issues)
        case "flexVolume": options(value["options"], at: path["options"], &issues)
        case "azureDisk": azureDisk(value, at: path, &issues)
        default: break
        }
    }

    private static func iscsi(_ value: JSON, _ name: String, at place: FieldPath, _ issues: inout Issues) {
        let path = place["iscsi"]
        let target = value[text: "iqn"]
        if target.isEmpty {
            issues.required(path["iqn"])
        } else if let problem = initiator(target) {
            issues.invalid(path["iqn"], .string(target), problem)
        }
        if let unit = value["lun"]?.int, unit < 0 || unit > 255 {
            issues.invalid(path["lun"], .int(unit), "must be between 0 and 255, inclusive")
        }
        let isAuthenticated = value["chapAuthDiscovery"] == true || value["chapAuthSession"] == true
        if isAuthenticated && !value.has("secretRef") { issues.required(path["secretRef"]) }
        guard let own = value["initiatorName"]?.string else { return }
        if let problem = initiator(own) { issues.invalid(path["initiatorname"], .string(own), problem) }
        if "\(name):\(value[text: "targetPortal"])".utf8.count > 64 {
            let text =
                "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
                + "iscsi.initiatorName is specified."
            issues.invalid(place["name"], .string(name), text)
        }
    }

    /// The problem with the name of an iSCSI node (RFC 3720 §3.2.6).
    private static func initiator(_ name: String) -> String? {
        let isAlphanumeric: (UInt8) -> Bool = { byte in
            Names.isDigit(byte) || (65...90).contains(byte) || (97...122).contains(byte)
        }
        let rest = name.utf8.dropFirst(4)
        let isGood: Bool
        switch name.prefix(3) {
        case "eui": isGood = rest.count == 16 && rest.allSatisfy(isAlphanumeric)
        case "naa": isGood = rest.count == 32 && rest.allSatisfy(isAlphanumeric)
        case "iqn":
            let parts = name.dropFirst(4).split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            let date = Array(parts.first?.utf8.prefix(8) ?? "".utf8.prefix(0))
            let isDate =
                date.count == 8 && date[4] == 45 && date[7] == 46
                && (date[..<4] + date[5..<7]).allSatisfy(Names.isDigit)
            isGood =
                name.hasPrefix("iqn.") && isDate && parts.count == 2 && (parts.first?.utf8.count ?? 0) > 8
                && !parts[1].isEmpty && !parts[1].contains { ",;*&$| \t\n".contains($0) }
        default: return "must be valid format starting with iqn, eui, or naa"
        }
        return isGood ? nil : "must be valid format"
    }

    private static func flocker(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = value[text: "datasetName"]
        let uid = value[text: "datasetUUID"]
        if name.isEmpty && uid.isEmpty { issues.required(path, "one of datasetName and datasetUUID is required") }
        if !name.isEmpty && !uid.isEmpty {
            issues.invalid(path, "resource", "datasetName and datasetUUID can not be specified simultaneously")
        }
        if name.contains("/") { issues.invalid(path["datasetName"], .string(name), "must not contain '/'") }
    }

    private static func rbd(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if value[list: "monitors"].isEmpty { issues.required(path["monitors"]) }
        issues.needText(value, "image", at: path)
    }

    private static func secret(_ source: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if source == "storageos" {
            for (member, isNeeded) in [("volumeName", true), ("volumeNamespace", false)] {
                let name = value[text: member]
                if name.isEmpty {
                    if isNeeded { issues.required(path[member]) }
                } else {
                    issues.invalid(path[member], .string(name), Names.label(name))
                }
            }
        }
        if let reference = value["secretRef"], !reference.isNull {
            issues.needText(reference, "name", at: path["secretRef"])
        }
    }

    private static func quobyte(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = "must be a host:port pair or multiple pairs separated by commas"
        let registry = value[text: "registry"]
        if registry.isEmpty {
            issues.required(path["registry"], text)
        } else if value[text: "tenant"].utf8.count >= 65 {
            issues.required(path["tenant"], "must be a UUID and may not exceed a length of 64 characters")
        } else {
            for pair in registry.split(separator: ",", omittingEmptySubsequences: false)
            where pair.filter({ $0 == ":" }).count != 1 && !(pair.hasPrefix("[") && pair.contains("]:")) {
                issues.invalid(path["registry"], .string(registry), text)
            }
        }
        issues.needText(value, "volume", at: path)
    }

    private static func fibreChannel(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let names = value[list: "targetWWNs"]
        let identifiers = value[list: "wwids"]
        if names.isEmpty && identifiers.isEmpty {
            issues.required(path["targetWWNs"], "must specify either targetWWNs or wwids, but not both")
        }
        if !names.isEmpty && !identifiers.isEmpty {
            issues.invalid(
                path["targetWWNs"], value["targetWWNs"], "targetWWNs and wwids can not be specified simultaneously")
        }
        if names.isEmpty { return }
        if let unit = value["lun"]?.int {
            if unit < 0 || unit > 255 {
                issues.invalid(path["lun"], .int(unit), "must be between 0 and 255, inclusive")
            }
        } else {
            issues.required(path["lun"], "lun is required if targetWWNs is specified")
        }
    }

    private static func options(_ options: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for key in options?.object?.keys.sorted() ?? [] {
            let domain = ".\(key.prefix { $0 != "/" }.lowercased())"
            if domain.hasSuffix(".kubernetes.io") || domain.hasSuffix(".k8s.io") {
                issues.invalid(
                    path.key(key), .string(key), "kubernetes.io and k8s.io namespaces are reserved")
            }
        }
    }

    private static func azureDisk(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path["cachingMode"], value["cachingMode"], ["None", "ReadOnly", "ReadWrite"])
        issues.oneOf(path["kind"], value["kind"], ["Dedicated", "Managed", "Shared"])
        let place = value[text: "diskURI"]
        let managed =
            "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
        let blob = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
        if value["kind"] == "Managed" {
            if !place.hasPrefix("/subscriptions/") {
                issues.unsupported(path["diskURI"], .string(place), [managed])
            }
        } else if value.has("kind") && !place.hasPrefix("https://") {
            issues.unsupported(path["diskURI"], .string(place), [blob])
        }
    }
}
