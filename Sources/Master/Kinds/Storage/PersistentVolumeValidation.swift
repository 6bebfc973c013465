// Validation of a PersistentVolume's spec, also inline in a VolumeAttachment: access modes, capacity, and exactly one
// source.
import API
import Objects

struct PersistentVolumeValidation {
    /// The volume's name, whose length the iSCSI source limits.
    var name: String
    /// Whether the spec is inside a VolumeAttachment, where it has only the fields that a driver needs to attach.
    var isInline: Bool

    /// The volume sources, in the order in which upstream checks them.
    private static let sources = [
        "hostPath", "gcePersistentDisk", "awsElasticBlockStore", "glusterfs", "flocker", "nfs", "rbd", "quobyte",
        "cephfs", "iscsi", "cinder", "fc", "flexVolume", "azureFile", "vsphereVolume", "photonPersistentDisk",
        "portworxVolume", "azureDisk", "scaleIO", "local", "storageos", "csi"
    ]

    /// The volume's source. A CSI volume may gain a secret for growing, so that is left out unless `old` has one.
    static func source(of spec: JSON, replacing old: JSON) -> [String: JSON] {
        var result: [String: JSON] = [:]
        for source in sources where spec.has(source) { result[source] = spec[source] }
        let secret: String = "controllerExpandSecretRef"
        if old["csi"]?.has(secret) != true { result["csi"]?[secret] = JSON?.none }
        return result
    }

    func check(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if isInline { validateInlineSpec(spec, at: path, &issues) }
        validateAccessModes(spec, at: path, &issues)
        if !isInline { validateCapacity(spec["capacity"], at: path["capacity"], &issues) }
        let policy = spec[text: "persistentVolumeReclaimPolicy"]
        let policyPath = path["persistentVolumeReclaimPolicy"]
        if isInline && !policy.isEmpty && policy != "Retain" {
            issues.forbidden(policyPath, "may only be Retain in the context of inline volumes")
        } else if !isInline && !policy.isEmpty {
            issues.oneOf(policyPath, .string(policy), ["Delete", "Recycle", "Retain"])
        }
        if !isInline { validateNodeAffinity(spec, at: path["nodeAffinity"], &issues) }
        validateExactlyOneSource(spec, at: path, &issues)
        if policy == "Recycle", Self.isRoot(spec["hostPath", "path"]?.string ?? "") {
            issues.forbidden(policyPath, "may not be 'recycle' for a hostPath mount of '/'")
        }
        validateClassesAndVolumeMode(spec, at: path, &issues)
    }

    private static func isRoot(_ path: String) -> Bool {
        path.hasPrefix(bytes: "/") && path.pathSteps.allSatisfy { $0.isEmpty || $0 == "." }
    }

    private func validateInlineSpec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let detail = "in the context of inline volumes"
        for field in ["claimRef", "capacity", "nodeAffinity"] where spec.has(field) {
            issues.forbidden(path[field], "may not be specified \(detail)")
        }
        if !spec[text: "storageClassName"].isEmpty {
            issues.forbidden(path["storageClassName"], "may not be specified \(detail)")
        }
        if !spec.has("csi") { issues.required(path["csi"], "has to be specified \(detail)") }
        if let mode = spec["volumeMode"]?.string, mode != "Filesystem" {
            issues.forbidden(path["volumeMode"], "may not specify volumeMode other than Filesystem \(detail)")
        }
    }

    private func validateAccessModes(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let accessModes = spec[list: "accessModes"]
        if accessModes.isEmpty { issues.required(path["accessModes"]) }
        ClaimValidation.validateAccessModes(accessModes, at: path["accessModes"], &issues)
    }

    private func validateCapacity(_ capacity: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let count = capacity?.object?.count ?? 0
        if count == 0 { issues.required(path) }
        if capacity?["storage"] == nil || count > 1 { issues.unsupported(path, capacity, ["storage"]) }
        for entry in capacity?.sortedMembers ?? [] {
            guard let quantity = Quantity(entry.value) else { continue }
            if quantity.isNegative {
                issues.invalid(path.key(entry.key), entry.value, "must be a valid resource quantity")
            }
            if quantity <= .zero { issues.invalid(path.key(entry.key), entry.value, "must be greater than zero") }
        }
    }

    private func validateNodeAffinity(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard spec.has("nodeAffinity") else { return }
        guard let required = spec["nodeAffinity", "required"], !required.isNull else {
            return issues.required(path["required"], "must specify required node constraints")
        }
        AffinityValidation.validateNodeSelector(required, at: path["required"], &issues)
    }

    private func validateExactlyOneSource(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let setSources = Self.sources.filter(spec.has)
        if setSources.isEmpty { issues.required(path, "must specify a volume type") }
        for (i, source) in setSources.enumerated() {
            if i > 0 {
                let printedName = source == "cephfs" ? "cephFS" : source
                issues.forbidden(path[printedName], "may not specify more than 1 volume type")
            } else {
                validateSource(source, spec, at: path, &issues)
            }
        }
    }

    private func validateSource(_ source: String, _ spec: JSON, at specPath: FieldPath, _ issues: inout Issues) {
        let value = spec[source] ?? [:]
        let path = specPath[source]
        switch source {
        case "hostPath": VolumeValidation().validateHostPath(value, at: path, &issues)
        case "local":
            let folder = value[text: "path"]
            if folder.isEmpty {
                issues.required(path["path"])
            } else {
                issues.validateNoBacksteps(path["path"], folder)
            }
            if !spec.has("nodeAffinity") {
                issues.required(specPath["nodeAffinity"], "Local volume requires node affinity")
            }
        case "csi": validateCSI(value, at: path, &issues)
        default:
            // `StorageValidation` expects a pod's volume, which has its name beside its source.
            var named = spec
            named["name"] = .string(name)
            StorageValidation.check(source, named, at: specPath, &issues)
        }
        validateSecretReference(source, value, at: path, &issues)
        guard source == "glusterfs", let namespace = value["endpointsNamespace"]?.string else { return }
        let emptyDetail: String = "if the endpointnamespace is set, it must be a valid namespace name"
        let problems: [String] = namespace.isEmpty ? [emptyDetail] : Names.label(namespace)
        issues.invalid(path["endpointsNamespace"], .string(namespace), problems)
    }

    /// Checks the references to Secrets that differ from those in a pod's volume, which need no namespace.
    private func validateSecretReference(_ source: String, _ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if source == "azureFile", value["secretNamespace"] == "" { issues.required(path["secretNamespace"]) }
        guard let secret = value["secretRef"], !secret.isNull else { return }
        switch source {
        case "iscsi": issues.requireString(secret, "name", at: path["secretRef"])
        case "cinder", "storageos": issues.requireString(secret, "namespace", at: path["secretRef"])
        default: break
        }
    }

    private func validateCSI(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        DriverNames.check(value[text: "driver"], at: path["driver"], &issues)
        issues.requireString(value, "volumeHandle", at: path)
        for action in ["controllerPublish", "controllerExpand", "nodePublish", "nodeExpand"] {
            let field = action + "SecretRef"
            guard let secret = value[field], !secret.isNull else { continue }
            for part in ["name", "namespace"] {
                if secret[text: part].isEmpty {
                    issues.required(path[field][part])
                } else {
                    let rule: NameRule = part == "name" ? .subdomain : .label
                    // `invalid` adds one error per problem in the list, so none for a valid value.
                    issues.invalid(path[field][part], secret[part], rule.problems(secret[text: part]))
                }
            }
        }
    }

    private func validateClassesAndVolumeMode(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = spec[text: "storageClassName"]
        if !isInline && !name.isEmpty {
            issues.invalid(path["storageClassName"], .string(name), Names.dnsSubdomain(name))
        }
        if !isInline { issues.oneOf(path["volumeMode"], spec["volumeMode"], ["Block", "Filesystem"]) }
        guard let attributes = spec["volumeAttributesClassName"]?.string else { return }
        let classNamePath = path["volumeAttributesClassName"]
        issues.requireName(classNamePath, attributes, Names.dnsSubdomain, missing: "an empty string is disallowed")
        if !spec.has("csi") {
            issues.required(path["csi"], "has to be specified when using volumeAttributesClassName")
        }
    }
}
