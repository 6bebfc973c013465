// Validation of in-tree volume sources that name a storage system directly, such as iSCSI. Most checks are lists of
// required fields. Kubernetes keeps these sources in its API although their drivers were removed.
import API
import Objects

enum StorageValidation {
    private static let requiredFields: [String: [String]] = [
        "gitRepo": ["repository"], "gcePersistentDisk": ["pdName"], "awsElasticBlockStore": ["volumeID"],
        "nfs": ["server", "path"], "iscsi": ["targetPortal"], "glusterfs": ["endpoints", "path"],
        "cinder": ["volumeID"], "flexVolume": ["driver"], "azureFile": ["secretName", "shareName"],
        "vsphereVolume": ["volumePath"], "photonPersistentDisk": ["pdID"], "portworxVolume": ["volumeID"],
        "azureDisk": ["diskName", "diskURI"], "scaleIO": ["gateway", "system", "volumeName"]
    ]

    /// Validates one source of a volume. `source` is the name of its field, such as `nfs`.
    static func check(_ source: String, _ volume: JSON, at volumePath: FieldPath, _ issues: inout Issues) {
        let value = volume[source] ?? [:]
        // Kubernetes' error messages use an old name for one of these fields.
        let path = volumePath[source == "gcePersistentDisk" ? "persistentDisk" : source]
        for field in requiredFields[source] ?? [] { issues.requireString(value, field, at: path) }
        switch source {
        case "gitRepo": issues.validateDescendingPath(path["directory"], value[text: "directory"])
        case "gcePersistentDisk", "awsElasticBlockStore":
            // 0 means no partition and is valid, although Kubernetes' message says otherwise.
            if let partition = value["partition"]?.int, partition < 0 || partition > 255 {
                issues.invalid(path["partition"], .int(partition), "must be between 1 and 255, inclusive")
            }
        case "nfs":
            if !value[text: "path"].hasPrefix(bytes: "/") {
                issues.invalid(path["path"], .string(value[text: "path"]), "must be an absolute path")
            }
        case "iscsi": validateISCSI(value, volume[text: "name"], at: volumePath, &issues)
        case "flocker": validateFlocker(value, at: path, &issues)
        case "rbd": validateRBD(value, at: path, &issues)
        case "cephfs": if value[list: "monitors"].isEmpty { issues.required(path["monitors"]) }
        case "cinder", "storageos": validateCinderOrStorageOS(source, value, at: path, &issues)
        case "quobyte": validateQuobyte(value, at: path, &issues)
        case "fc": validateFibreChannel(value, at: path, &issues)
        case "flexVolume": validateFlexVolumeOptions(value["options"], at: path["options"], &issues)
        case "azureDisk": validateAzureDisk(value, at: path, &issues)
        default: break
        }
    }

    private static func validateISCSI(
        _ value: JSON, _ volumeName: String, at volumePath: FieldPath, _ issues: inout Issues
    ) {
        let path = volumePath["iscsi"]
        let iqn = value[text: "iqn"]
        if iqn.isEmpty {
            issues.required(path["iqn"])
        } else if let problem = iscsiNameProblem(iqn) {
            issues.invalid(path["iqn"], .string(iqn), problem)
        }
        if let lun = value["lun"]?.int, lun < 0 || lun > 255 {
            issues.invalid(path["lun"], .int(lun), "must be between 0 and 255, inclusive")
        }
        let isAuthenticated = value["chapAuthDiscovery"] == true || value["chapAuthSession"] == true
        if isAuthenticated && !value.has("secretRef") { issues.required(path["secretRef"]) }
        guard let initiatorName = value["initiatorName"]?.string else { return }
        if let problem = iscsiNameProblem(initiatorName) {
            issues.invalid(path["initiatorname"], .string(initiatorName), problem)
        }
        if "\(volumeName):\(value[text: "targetPortal"])".utf8.count > 64 {
            let detail =
                "Total length of <volume name>:<iscsi.targetPortal> must be under 64 characters if "
                + "iscsi.initiatorName is specified."
            issues.invalid(volumePath["name"], .string(volumeName), detail)
        }
    }

    /// The problem with the name of an iSCSI node (RFC 3720 §3.2.6).
    private static func iscsiNameProblem(_ name: String) -> String? {
        let isAlphanumeric: (UInt8) -> Bool = { byte in
            Names.isDigit(byte) || Names.isLetter(byte)
        }
        // The part after `eui.` or `naa.`.
        let rest = name.utf8.dropFirst(4)
        let isValid: Bool
        switch name.prefix(3) {
        case "eui": isValid = rest.count == 16 && rest.allSatisfy(isAlphanumeric)
        case "naa": isValid = rest.count == 32 && rest.allSatisfy(isAlphanumeric)
        case "iqn":
            // The form is `iqn.yyyy-mm.domain:identifier`; `date` is the eight bytes `yyyy-mm.`.
            let parts = name.dropFirst(4).split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            let date = Array(parts.first?.utf8.prefix(8) ?? "".utf8.prefix(0))
            let isDate =
                date.count == 8 && date[4] == UInt8(ascii: "-") && date[7] == UInt8(ascii: ".")
                && (date[..<4] + date[5..<7]).allSatisfy(Names.isDigit)
            isValid =
                name.hasPrefix("iqn.") && isDate && parts.count == 2 && (parts.first?.utf8.count ?? 0) > 8
                && !parts[1].isEmpty && !parts[1].contains { ",;*&$| \t\n".contains($0) }
        default: return "must be valid format starting with iqn, eui, or naa"
        }
        return isValid ? nil : "must be valid format"
    }

    private static func validateFlocker(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = value[text: "datasetName"]
        let uid = value[text: "datasetUUID"]
        if name.isEmpty && uid.isEmpty { issues.required(path, "one of datasetName and datasetUUID is required") }
        if !name.isEmpty && !uid.isEmpty {
            issues.invalid(path, "resource", "datasetName and datasetUUID can not be specified simultaneously")
        }
        if name.contains(byte: "/") { issues.invalid(path["datasetName"], .string(name), "must not contain '/'") }
    }

    private static func validateRBD(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if value[list: "monitors"].isEmpty { issues.required(path["monitors"]) }
        issues.requireString(value, "image", at: path)
    }

    private static func validateCinderOrStorageOS(
        _ source: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        if source == "storageos" {
            for (field, isRequired) in [("volumeName", true), ("volumeNamespace", false)] {
                let name = value[text: field]
                if name.isEmpty {
                    if isRequired { issues.required(path[field]) }
                } else {
                    // `invalid` adds one error per problem in the list, so none for a valid value.
                    issues.invalid(path[field], .string(name), Names.label(name))
                }
            }
        }
        if let reference = value["secretRef"], !reference.isNull {
            issues.requireString(reference, "name", at: path["secretRef"])
        }
    }

    private static func validateQuobyte(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let detail = "must be a host:port pair or multiple pairs separated by commas"
        let registry = value[text: "registry"]
        if registry.isEmpty {
            issues.required(path["registry"], detail)
        } else if value[text: "tenant"].utf8.count >= 65 {
            issues.required(path["tenant"], "must be a UUID and may not exceed a length of 64 characters")
        } else {
            for pair in registry.split(separator: ",", omittingEmptySubsequences: false)
            where pair.filter({ $0 == ":" }).count != 1 && !(pair.hasPrefix("[") && pair.contains("]:")) {
                issues.invalid(path["registry"], .string(registry), detail)
            }
        }
        issues.requireString(value, "volume", at: path)
    }

    private static func validateFibreChannel(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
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
        if let lun = value["lun"]?.int {
            if lun < 0 || lun > 255 {
                issues.invalid(path["lun"], .int(lun), "must be between 0 and 255, inclusive")
            }
        } else {
            issues.required(path["lun"], "lun is required if targetWWNs is specified")
        }
    }

    private static func validateFlexVolumeOptions(_ options: JSON?, at path: FieldPath, _ issues: inout Issues) {
        for key in options?.object?.keys.sorted() ?? [] {
            let domain = ".\(key.prefix { $0 != "/" }.lowercased())"
            if domain.hasSuffix(".kubernetes.io") || domain.hasSuffix(".k8s.io") {
                issues.invalid(
                    path.key(key), .string(key), "kubernetes.io and k8s.io namespaces are reserved")
            }
        }
    }

    private static func validateAzureDisk(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.oneOf(path["cachingMode"], value["cachingMode"], ["None", "ReadOnly", "ReadWrite"])
        issues.oneOf(path["kind"], value["kind"], ["Dedicated", "Managed", "Shared"])
        let diskURI = value[text: "diskURI"]
        let managedFormat =
            "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
        let blobFormat = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"
        if value["kind"] == "Managed" {
            if !diskURI.hasPrefix(bytes: "/subscriptions/") {
                issues.unsupported(path["diskURI"], .string(diskURI), [managedFormat])
            }
        } else if value.has("kind") && !diskURI.hasPrefix(bytes: "https://") {
            issues.unsupported(path["diskURI"], .string(diskURI), [blobFormat])
        }
    }
}
