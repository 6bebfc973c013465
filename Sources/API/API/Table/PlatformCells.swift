// Table rows of the kinds for storage, networking, limits, flow control and devices.
// `CellContext` (Table.swift) supplies the `object` and helpers such as `name`, `age` and `text`.

extension CellContext {
    /// The cells in the order of the kind's columns in resources.tern; nil if the kind is not handled in this file.
    func platformCells(_ kind: String) -> [JSON]? { storageCells(kind) ?? networkCells(kind) ?? otherCells(kind) }

    private func storageCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "PersistentVolume": persistentVolumeCells
        case "PersistentVolumeClaim": claimCells
        case "VolumeAttributesClass": [name, text("driverName"), age]
        case "VolumeAttachment":
            [
                name, text("spec", "attacher"), text("spec", "source", "persistentVolumeName"),
                text("spec", "nodeName"), flag("status", "attached"), age
            ]
        case "CSIDriver": csiDriverCells
        case "CSINode": [name, .int(Int64(count("spec", "drivers"))), age]
        case "CSIStorageCapacity": [name, text("storageClassName"), text("capacity", or: "<unset>")]
        default: nil
        }
    }

    /// The boolean at a path in the object.
    private func flag(_ path: String..., or defaultValue: Bool = false) -> JSON {
        .bool(object.value(at: path)?.bool ?? defaultValue)
    }

    private var phase: JSON { object.isBeingDeleted ? "Terminating" : text("status", "phase") }

    private static let accessModeAbbreviations: [(name: String, abbreviation: String)] = [
        ("ReadWriteOnce", "RWO"), ("ReadOnlyMany", "ROX"), ("ReadWriteMany", "RWX"), ("ReadWriteOncePod", "RWOP")
    ]

    private static func accessModesCell(_ list: JSON?) -> JSON {
        let accessModes = list?.elements ?? []
        return joined(
            accessModeAbbreviations.filter { accessModes.contains(.string($0.name)) }.map { $0.abbreviation }, or: "")
    }

    private var storageClassName: JSON {
        let annotation = object.annotations["volume.beta.kubernetes.io/storage-class"]
        return annotation.map { .string($0) } ?? text("spec", "storageClassName")
    }

    private var persistentVolumeCells: [JSON] {
        let claimRef = object["spec", "claimRef"]
        let claimName = claimRef.map { "\($0["namespace"]?.string ?? "")/\($0["name"]?.string ?? "")" } ?? ""
        return [
            name, text("spec", "capacity", "storage", or: "0"), Self.accessModesCell(object["spec", "accessModes"]),
            text("spec", "persistentVolumeReclaimPolicy"), phase, .string(claimName), storageClassName,
            text("spec", "volumeAttributesClassName", or: "<unset>"), text("status", "reason"), age,
            text("spec", "volumeMode", or: "<unset>")
        ]
    }

    private var claimCells: [JSON] {
        let isBound = object["spec", "volumeName"]?.string?.isEmpty == false
        return [
            name, phase, text("spec", "volumeName"),
            isBound ? text("status", "capacity", "storage", or: "0") : "",
            isBound ? Self.accessModesCell(object["status", "accessModes"]) : "", storageClassName,
            text("spec", "volumeAttributesClassName", or: "<unset>"), age, text("spec", "volumeMode", or: "<unset>")
        ]
    }

    private var csiDriverCells: [JSON] {
        let audiences = object["spec", "tokenRequests"]?.elements.map { $0["audience"]?.string ?? "" }
        return [
            name, flag("spec", "attachRequired", or: true), flag("spec", "podInfoOnMount"),
            flag("spec", "storageCapacity"), .string(audiences?.joined(separator: ",") ?? "<unset>"),
            flag("spec", "requiresRepublish"),
            Self.joined(object["spec", "volumeLifecycleModes"]?.elements.compactMap(\.string) ?? []), age
        ]
    }
}

// Networks.
extension CellContext {
    private func networkCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "Ingress":
            [
                name, text("spec", "ingressClassName", or: "<none>"), .string(hosts), .string(ingressAddresses),
                count("spec", "tls") > 0 ? "80, 443" : "80", age
            ]
        case "IngressClass": ingressClassCells
        case "NetworkPolicy": [name, Self.selector(object["spec", "podSelector"] ?? [:]), age]
        case "ServiceCIDR":
            [name, Self.joined(object["spec", "cidrs"]?.elements.compactMap(\.string) ?? [], or: ""), age]
        case "IPAddress": [name, .string(parent)]
        default: nil
        }
    }

    private var hosts: String {
        let rules = object["spec", "rules"]?.elements ?? []
        let hostNames = rules.compactMap { $0["host"]?.string }.filter { !$0.isEmpty }
        if hostNames.isEmpty { return "*" }
        let listed = hostNames.prefix(3).joined(separator: ",")
        // As in upstream, the remainder counts rules, including those without a host.
        return rules.count > 3 && hostNames.count >= 3 ? "\(listed) + \(rules.count - 3) more..." : listed
    }

    private var ingressAddresses: String {
        let entries = object["status", "loadBalancer", "ingress"]?.elements ?? []
        return Set(entries.compactMap { $0["ip"]?.string ?? $0["hostname"]?.string }).sorted().joined(separator: ",")
    }

    private var ingressClassCells: [JSON] {
        let isDefault = object.annotations["ingressclass.kubernetes.io/is-default-class"] == "true"
        var parameters = "<none>"
        if let reference = object["spec", "parameters"] {
            let group = reference["apiGroup"]?.string.map { ".\($0)" } ?? ""
            parameters = "\(reference["kind"]?.string ?? "")\(group)/\(reference["name"]?.string ?? "")"
        }
        return [
            .string(object.name + (isDefault ? " (default)" : "")), text("spec", "controller"), .string(parameters), age
        ]
    }

    private var parent: String {
        guard let parent = object["spec", "parentRef"] else { return "<none>" }
        let group = parent["group"]?.string ?? ""
        let resource = (parent["resource"]?.string ?? "") + (group.isEmpty ? "" : ".\(group)")
        let namespace = parent["namespace"]?.string ?? ""
        return [resource.lowercased(), namespace, parent["name"]?.string ?? ""].filter { !$0.isEmpty }
            .joined(separator: "/")
    }
}

// Limits, flow control, devices.
extension CellContext {
    private func otherCells(_ kind: String) -> [JSON]? {
        switch kind {
        case "ResourceQuota":
            [
                name, .string(quotaUsageText { !$0.hasPrefix("limits.") }),
                .string(quotaUsageText { $0.hasPrefix("limits.") }), age
            ]
        case "RuntimeClass": [name, text("handler"), age]
        case "FlowSchema": flowSchemaCells
        case "PriorityLevelConfiguration": priorityLevelCells
        case "DeviceClass", "ResourceClaimTemplate": [name, age]
        case "ResourceClaim": [name, .string(claimState), age]
        case "ResourceSlice":
            [name, text("spec", "nodeName"), text("spec", "driver"), text("spec", "pool", "name"), age]
        default: nil
        }
    }

    private func quotaUsageText(_ isShown: (String) -> Bool) -> String {
        let hard = (object["status", "hard"]?.object?.members ?? []).filter { isShown($0.key) }
        return hard.sorted { $0.key < $1.key }.map { member in
            "\(member.key): \(object["status", "used", member.key]?.string ?? "0")/\(member.value.string ?? "0")"
        }.joined(separator: ", ")
    }

    private var flowSchemaCells: [JSON] {
        let dangling = (object["status", "conditions"]?.elements ?? []).first { $0["type"] == "Dangling" }
        return [
            name, text("spec", "priorityLevelConfiguration", "name"), number("spec", "matchingPrecedence"),
            text("spec", "distinguisherMethod", "type", or: "<none>"), age, dangling?["status"] ?? "?"
        ]
    }

    private var priorityLevelCells: [JSON] {
        let limited = object["spec", "limited"]
        let queuing = limited?["limitResponse", "queuing"]
        return [
            name, text("spec", "type"), limited?["nominalConcurrencyShares"] ?? "<none>",
            queuing?["queues"] ?? "<none>", queuing?["handSize"] ?? "<none>", queuing?["queueLengthLimit"] ?? "<none>",
            age
        ]
    }

    /// The state of a ResourceClaim. `claimCells`, in contrast, is for PersistentVolumeClaims.
    private var claimState: String {
        var states = object.isBeingDeleted ? ["deleted"] : []
        if object["status", "allocation"] == nil {
            if states.isEmpty { states.append("pending") }
        } else {
            states.append("allocated")
            if count("status", "reservedFor") > 0 { states.append("reserved") }
        }
        return states.joined(separator: ",")
    }
}
