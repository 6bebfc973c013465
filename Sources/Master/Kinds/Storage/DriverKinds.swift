// Validation of the CSI kinds: CSIDriver, CSINode, CSIStorageCapacity and VolumeAttachment.
import API
import Objects

struct CSIDriverKind: StoredKind {
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let tokenSecondsRange: ClosedRange<Int64> = 600...(1 << 32)

    /// Kubernetes' feature gate for this field is off by default.
    private static let gatedField: [String] = ["spec", "preventPodSchedulingIfMissing"]

    func prepareNewObject(_ write: inout WriteRequest) { write.object.setValue(nil, at: Self.gatedField) }

    /// Only updates raise the generation; a new driver begins without one.
    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if old.value(at: Self.gatedField)?.bool == nil { write.object.setValue(nil, at: Self.gatedField) }
        if write.object["spec"] != old["spec"] { write.object["metadata", "generation"] = .int(old.nextGeneration) }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        let spec: JSON = write.object["spec"] ?? [:]
        let requests: [JSON] = spec[list: "tokenRequests"]
        let stored: [JSON] = write.old?["spec", "tokenRequests"]?.elements ?? []
        guard !requests.isEmpty, requests != stored, !spec.has("serviceAccountTokenInSecrets") else { return [] }
        return [
            "spec.serviceAccountTokenInSecrets is unset; if supported by this CSI driver, set to true to prevent "
                + "possible logging of tokens in volume attributes"
        ]
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        // Kubernetes' messages misspell `attachRequired`.
        for (field, printedName) in [
            ("attachRequired", "attachedRequired"), ("podInfoOnMount", "podInfoOnMount"),
            ("storageCapacity", "storageCapacity")
        ] where !spec.has(field) {
            issues.required(path[printedName])
        }
        issues.oneOf(path["fsGroupPolicy"], spec["fsGroupPolicy"], ["File", "None", "ReadWriteOnceWithFSType"])
        validateTokenRequests(spec[list: "tokenRequests"], at: path["tokenRequests"], &issues)
        for mode in spec[list: "volumeLifecycleModes"] {
            issues.oneOf(path["volumeLifecycleModes"], mode, ["Persistent", "Ephemeral"])
        }
        if let seconds = spec["nodeAllocatableUpdatePeriodSeconds"]?.int, seconds < 10 {
            let detail = "must be greater than or equal to 10 seconds"
            issues.invalid(path["nodeAllocatableUpdatePeriodSeconds"], .int(seconds), detail)
        }
        if spec.has("serviceAccountTokenInSecrets") && spec[list: "tokenRequests"].isEmpty {
            let detail = "serviceAccountTokenInSecrets is set but no tokenRequests are specified"
            issues.invalid(path["serviceAccountTokenInSecrets"], spec["serviceAccountTokenInSecrets"], detail)
        }
    }

    private func validateTokenRequests(_ requests: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var audiences = Set<String>()
        for (i, request) in requests.enumerated() {
            let audience = request[text: "audience"]
            guard audiences.insert(audience).inserted else {
                issues.duplicate(path[i]["audience"], .string(audience))
                continue
            }
            guard let seconds = request["expirationSeconds"]?.int, !Self.tokenSecondsRange.contains(seconds) else {
                continue
            }
            let text = seconds < 600 ? "less than 10 minutes" : "larger than 2^32 seconds"
            issues.invalid(path[i]["expirationSeconds"], .int(seconds), "may not specify a duration \(text)")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        for (field, printedName) in [
            ("attachRequired", "attachedRequired"), ("volumeLifecycleModes", "volumeLifecycleModes")
        ] {
            issues.immutable(FieldPath("spec")[printedName], new["spec", field], old["spec", field])
        }
    }
}

struct CSINodeKind: StoredKind {
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let nodeIDBytesMax = 256

    func check(_ object: JSON, _ issues: inout Issues) {
        var names = Set<String>()
        for (i, driver) in (object["spec"]?[list: "drivers"] ?? []).enumerated() {
            let path = FieldPath("spec.drivers")[i]
            let name = driver[text: "name"]
            DriverNames.check(name, at: path["name"], &issues)
            let id = driver[text: "nodeID"]
            if id.isEmpty { issues.required(path["nodeID"]) }
            if id.utf8.count > Self.nodeIDBytesMax {
                let detail = "must be \(Self.nodeIDBytesMax) characters or less"
                issues.invalid(path["nodeID"], .string(id), detail)
            }
            issues.nonNegative(path["allocatable"]["count"], driver["allocatable", "count"])
            if !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
            var keys = Set<JSON>()
            for key in driver[list: "topologyKeys"] {
                if !keys.insert(key).inserted { issues.duplicate(path, key) }
                // `invalid` adds one error per problem in the list, so none for a valid value.
                issues.invalid(path, key, Names.qualifiedName(key.string ?? ""))
            }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        // Of a driver that stays in the list, only `allocatable` may change.
        for driver in old["spec"]?[list: "drivers"] ?? [] {
            for other in new["spec"]?[list: "drivers"] ?? [] where other["name"] == driver["name"] {
                var (new, old) = (other, driver)
                new["allocatable"] = nil
                old["allocatable"] = nil
                issues.immutable("spec.drivers", new, old)
            }
        }
    }
}

struct CSIStorageCapacityKind: StoredKind {
    var allowsUnconditionalUpdate: Bool { false }

    func check(_ object: JSON, _ issues: inout Issues) {
        Selectors.check(object["nodeTopology"], at: "nodeTopology", &issues)
        let name = object[text: "storageClassName"]
        issues.invalid("storageClassName", .string(name), Names.dnsSubdomain(name))
        if let capacity = Quantity(object["capacity"]), capacity.isNegative {
            issues.invalid("capacity", object["capacity"], "must be greater than or equal to 0")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        for field in ["nodeTopology", "storageClassName"] {
            issues.immutable(FieldPath(field), new[field], old[field])
        }
    }

    func warnings(_ write: WriteRequest) -> [String] {
        let selector: JSON = write.object["nodeTopology"] ?? [:]
        var warnings: [String] = []
        for (i, requirement) in selector[list: "matchExpressions"].enumerated() {
            let key: String = requirement[text: "key"]
            guard let advice = PodWarnings.deprecatedLabels[key] else { continue }
            warnings.append("nodeTopology.matchExpressions[\(i)].key: \(key) is \(advice)")
        }
        for label in selector["matchLabels"]?.sortedMembers ?? [] {
            guard let advice = PodWarnings.deprecatedLabels[label.key] else { continue }
            warnings.append("nodeTopology.matchLabels.\(label.key): \(advice)")
        }
        return warnings
    }
}

struct VolumeAttachmentKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let metadataBytesMax = 256 * 1024
    static let messageBytesMax = 1024

    func prepareNewObject(_ write: inout WriteRequest) { write.object["status"] = ["attached": false] }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        DriverNames.check(spec[text: "attacher"], at: path["attacher"], &issues)
        validateSource(spec["source"] ?? [:], at: path["source"], &issues)
        let node = spec[text: "nodeName"]
        issues.invalid(path["nodeName"], .string(node), Names.dnsSubdomain(node))
        validateStatus(object["status"] ?? [:], &issues)
    }

    private func validateSource(_ source: JSON, at path: FieldPath, _ issues: inout Issues) {
        let detail = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
        switch (source.has("inlineVolumeSpec"), source["persistentVolumeName"]?.string) {
        case (false, nil): issues.required(path, detail)
        case (true, .some): issues.forbidden(path, detail)
        case (false, let name?):
            let namePath = path["persistentVolumeName"]
            if name.isEmpty { return issues.required(namePath, "must specify non empty persistentVolumeName") }
            issues.invalid(namePath, .string(name), Names.dnsSubdomain(name))
        case (true, nil):
            PersistentVolumeValidation(name: "", isInline: true)
                .check(source["inlineVolumeSpec"] ?? [:], at: path["inlineVolumeSpec"], &issues)
        }
    }

    private func validateStatus(_ status: JSON, _ issues: inout Issues) {
        let bytes = (status["attachmentMetadata"]?.object?.members ?? []).reduce(0) {
            $0 + $1.key.utf8.count + ($1.value.string?.utf8.count ?? 0)
        }
        if bytes > Self.metadataBytesMax {
            issues.tooLong("status.attachmentMetadata", bytesMax: Self.metadataBytesMax)
        }
        for field in ["attachError", "detachError"] {
            let message = status[field]?[text: "message"] ?? ""
            if message.utf8.count > Self.messageBytesMax {
                // As in Kubernetes, the error names the limit of the metadata, not that of the message.
                issues.tooLong(FieldPath("status")[field]["message"], bytesMax: Self.metadataBytesMax)
            }
            issues.nonNegative(FieldPath("status")[field]["errorCode"], status[field, "errorCode"])
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        if !subresource.isEmpty { Metadata.validatePrefixUpdate(new, old, kind: "VolumeAttachment", nameRule, &issues) }
        if new["spec"] == old["spec"] { return }
        let source = new["spec", "source"]
        let printedSpec: JSON = [
            "Attacher": new["spec", "attacher"] ?? "",
            "Source": [
                "PersistentVolumeName": source?["persistentVolumeName"] ?? .null,
                "InlineVolumeSpec": source?["inlineVolumeSpec"] ?? .null
            ], "NodeName": new["spec", "nodeName"] ?? ""
        ]
        issues.invalid("spec", printedSpec, "field is immutable")
    }
}
