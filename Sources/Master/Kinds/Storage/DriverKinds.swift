// Validation of the CSI kinds: CSIDriver, CSINode, CSIStorageCapacity and VolumeAttachment.
import API
import Objects

struct CSIDriverKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var deleteReturnsObject: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let tokenSeconds: ClosedRange<Int64> = 600...(1 << 32)

    /// Only updates raise the generation; a new driver begins without one.
    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if write.object["spec"] != old["spec"] { write.object["metadata", "generation"] = .int(old.generation &+ 1) }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        for (member, shown) in [
            ("attachRequired", "attachedRequired"), ("podInfoOnMount", "podInfoOnMount"),
            ("storageCapacity", "storageCapacity")
        ] where !spec.has(member) {
            issues.required(path[shown])
        }
        issues.oneOf(path["fsGroupPolicy"], spec["fsGroupPolicy"], ["File", "None", "ReadWriteOnceWithFSType"])
        tokens(spec[list: "tokenRequests"], at: path["tokenRequests"], &issues)
        for mode in spec[list: "volumeLifecycleModes"] {
            issues.oneOf(path["volumeLifecycleModes"], mode, ["Persistent", "Ephemeral"])
        }
        if let seconds = spec["nodeAllocatableUpdatePeriodSeconds"]?.int, seconds < 10 {
            let text = "must be greater than or equal to 10 seconds"
            issues.invalid(path["nodeAllocatableUpdatePeriodSeconds"], .int(seconds), text)
        }
        if spec.has("serviceAccountTokenInSecrets") && spec[list: "tokenRequests"].isEmpty {
            let text = "serviceAccountTokenInSecrets is set but no tokenRequests are specified"
            issues.invalid(path["serviceAccountTokenInSecrets"], spec["serviceAccountTokenInSecrets"], text)
        }
    }

    private func tokens(_ requests: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var audiences = Set<String>()
        for (i, request) in requests.enumerated() {
            let audience = request[text: "audience"]
            guard audiences.insert(audience).inserted else {
                issues.duplicate(path[i]["audience"], .string(audience))
                continue
            }
            guard let seconds = request["expirationSeconds"]?.int, !Self.tokenSeconds.contains(seconds) else {
                continue
            }
            let text = seconds < 600 ? "less than 10 minutes" : "larger than 2^32 seconds"
            issues.invalid(path[i]["expirationSeconds"], .int(seconds), "may not specify a duration \(text)")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        for (member, shown) in [
            ("attachRequired", "attachedRequired"), ("volumeLifecycleModes", "volumeLifecycleModes")
        ] {
            issues.immutable(FieldPath("spec")[shown], new["spec", member], old["spec", member])
        }
    }
}

struct CSINodeKind: StoredKind {
    init() {}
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
                let text = "must be \(Self.nodeIDBytesMax) characters or less"
                issues.invalid(path["nodeID"], .string(id), text)
            }
            issues.nonNegative(path["allocatable"]["count"], driver["allocatable", "count"])
            if !names.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
            var keys = Set<JSON>()
            for key in driver[list: "topologyKeys"] {
                if !keys.insert(key).inserted { issues.duplicate(path, key) }
                issues.invalid(path, key, Names.qualifiedName(key.string ?? ""))
            }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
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
    init() {}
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
        for member in ["nodeTopology", "storageClassName"] {
            issues.immutable(FieldPath(member), new[member], old[member])
        }
    }
}

struct VolumeAttachmentKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }
    static let metadataBytesMax = 256 * 1024
    static let messageBytesMax = 1024

    func fill(_ write: inout WriteRequest) { write.object["status"] = ["attached": false] }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        DriverNames.check(spec[text: "attacher"], at: path["attacher"], &issues)
        source(spec["source"] ?? [:], at: path["source"], &issues)
        let node = spec[text: "nodeName"]
        issues.invalid(path["nodeName"], .string(node), Names.dnsSubdomain(node))
        status(object["status"] ?? [:], &issues)
    }

    private func source(_ source: JSON, at path: FieldPath, _ issues: inout Issues) {
        let one = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
        switch (source.has("inlineVolumeSpec"), source["persistentVolumeName"]?.string) {
        case (false, nil): issues.required(path, one)
        case (true, .some): issues.forbidden(path, one)
        case (false, let name?):
            let here = path["persistentVolumeName"]
            if name.isEmpty { return issues.required(here, "must specify non empty persistentVolumeName") }
            issues.invalid(here, .string(name), Names.dnsSubdomain(name))
        case (true, nil):
            PersistentVolumeValidation(name: "", isInline: true)
                .check(source["inlineVolumeSpec"] ?? [:], at: path["inlineVolumeSpec"], &issues)
        }
    }

    private func status(_ status: JSON, _ issues: inout Issues) {
        let bytes = (status["attachmentMetadata"]?.object?.members ?? []).reduce(0) {
            $0 + $1.key.utf8.count + ($1.value.string?.utf8.count ?? 0)
        }
        if bytes > Self.metadataBytesMax {
            issues.tooLong("status.attachmentMetadata", bytesMax: Self.metadataBytesMax)
        }
        for member in ["attachError", "detachError"] {
            let message = status[member]?[text: "message"] ?? ""
            if message.utf8.count > Self.messageBytesMax {
                issues.tooLong(FieldPath("status")[member]["message"], bytesMax: Self.metadataBytesMax)
            }
            issues.nonNegative(FieldPath("status")[member]["errorCode"], status[member, "errorCode"])
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        if new["spec"] == old["spec"] { return }
        let source = new["spec", "source"]
        let shown: JSON = [
            "Attacher": new["spec", "attacher"] ?? "",
            "Source": [
                "PersistentVolumeName": source?["persistentVolumeName"] ?? .null,
                "InlineVolumeSpec": source?["inlineVolumeSpec"] ?? .null
            ], "NodeName": new["spec", "nodeName"] ?? ""
        ]
        issues.invalid("spec", shown, "field is immutable")
    }
}
