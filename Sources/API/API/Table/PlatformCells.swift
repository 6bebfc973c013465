// Table rows of the kinds for storage, networking, limits, flow control and devices.

extension CellContext {
    func platform(_ kind: String) -> [JSON]? { storage(kind) ?? network(kind) ?? rest(kind) }

    private func storage(_ kind: String) -> [JSON]? {
        switch kind {
        case "PersistentVolume": persistentVolume
        case "PersistentVolumeClaim": claim
        case "VolumeAttributesClass": [name, text("driverName"), age]
        case "VolumeAttachment":
            [
                name, text("spec", "attacher"), text("spec", "source", "persistentVolumeName"),
                text("spec", "nodeName"), flag("status", "attached"), age
            ]
        case "CSIDriver": driver
        case "CSINode": [name, .int(Int64(count("spec", "drivers"))), age]
        case "CSIStorageCapacity": [name, text("storageClassName"), text("capacity", or: "<unset>")]
        default: nil
        }
    }

    private func flag(_ path: String..., or fallback: Bool = false) -> JSON {
        .bool(object.value(at: path)?.bool ?? fallback)
    }

    private var phase: JSON { object.isBeingDeleted ? "Terminating" : text("status", "phase") }

    private static let modes = [
        ("ReadWriteOnce", "RWO"), ("ReadOnlyMany", "ROX"), ("ReadWriteMany", "RWX"), ("ReadWriteOncePod", "RWOP")
    ]

    private static func modes(_ list: JSON?) -> JSON {
        let given = list?.elements ?? []
        return joined(modes.filter { given.contains(.string($0.0)) }.map(\.1), or: "")
    }

    private var className: JSON {
        let annotation = object.annotations["volume.beta.kubernetes.io/storage-class"]
        return annotation.map { .string($0) } ?? text("spec", "storageClassName")
    }

    private var persistentVolume: [JSON] {
        let claim = object["spec", "claimRef"]
        let owner = claim.map { "\($0["namespace"]?.string ?? "")/\($0["name"]?.string ?? "")" } ?? ""
        return [
            name, text("spec", "capacity", "storage", or: "0"), Self.modes(object["spec", "accessModes"]),
            text("spec", "persistentVolumeReclaimPolicy"), phase, .string(owner), className,
            text("spec", "volumeAttributesClassName", or: "<unset>"), text("status", "reason"), age,
            text("spec", "volumeMode", or: "<unset>")
        ]
    }

    private var claim: [JSON] {
        let isBound = object["spec", "volumeName"]?.string?.isEmpty == false
        return [
            name, phase, text("spec", "volumeName"),
            isBound ? text("status", "capacity", "storage", or: "0") : "",
            isBound ? Self.modes(object["status", "accessModes"]) : "", className,
            text("spec", "volumeAttributesClassName", or: "<unset>"), age, text("spec", "volumeMode", or: "<unset>")
        ]
    }

    private var driver: [JSON] {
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
    private func network(_ kind: String) -> [JSON]? {
        switch kind {
        case "Ingress":
            [
                name, text("spec", "ingressClassName", or: "<none>"), .string(hosts), .string(ingressAddresses),
                count("spec", "tls") > 0 ? "80, 443" : "80", age
            ]
        case "IngressClass": ingressClass
        case "NetworkPolicy": [name, Self.selector(object["spec", "podSelector"] ?? [:]), age]
        case "ServiceCIDR":
            [name, Self.joined(object["spec", "cidrs"]?.elements.compactMap(\.string) ?? [], or: ""), age]
        case "IPAddress": [name, .string(parent)]
        default: nil
        }
    }

    private var hosts: String {
        let rules = object["spec", "rules"]?.elements ?? []
        let named = rules.compactMap { $0["host"]?.string }.filter { !$0.isEmpty }
        if named.isEmpty { return "*" }
        let shown = named.prefix(3).joined(separator: ",")
        return rules.count > 3 && named.count >= 3 ? "\(shown) + \(rules.count - 3) more..." : shown
    }

    private var ingressAddresses: String {
        let entries = object["status", "loadBalancer", "ingress"]?.elements ?? []
        return Set(entries.compactMap { $0["ip"]?.string ?? $0["hostname"]?.string }).sorted().joined(separator: ",")
    }

    private var ingressClass: [JSON] {
        let isDefault = object.annotations["ingressclass.kubernetes.io/is-default-class"] == "true"
        var parameters = "<none>"
        if let given = object["spec", "parameters"] {
            let group = given["apiGroup"]?.string.map { ".\($0)" } ?? ""
            parameters = "\(given["kind"]?.string ?? "")\(group)/\(given["name"]?.string ?? "")"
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
    private func rest(_ kind: String) -> [JSON]? {
        switch kind {
        case "ResourceQuota":
            [name, .string(quota { !$0.hasPrefix("limits.") }), .string(quota { $0.hasPrefix("limits.") }), age]
        case "RuntimeClass": [name, text("handler"), age]
        case "FlowSchema": flowSchema
        case "PriorityLevelConfiguration": priorityLevel
        case "DeviceClass", "ResourceClaimTemplate": [name, age]
        case "ResourceClaim": [name, .string(claimState), age]
        case "ResourceSlice":
            [name, text("spec", "nodeName"), text("spec", "driver"), text("spec", "pool", "name"), age]
        default: nil
        }
    }

    private func quota(_ isShown: (String) -> Bool) -> String {
        let hard = (object["status", "hard"]?.object?.members ?? []).filter { isShown($0.key) }
        return hard.sorted { $0.key < $1.key }.map { member in
            "\(member.key): \(object["status", "used", member.key]?.string ?? "0")/\(member.value.string ?? "0")"
        }.joined(separator: ", ")
    }

    private var flowSchema: [JSON] {
        let dangling = (object["status", "conditions"]?.elements ?? []).first { $0["type"] == "Dangling" }
        return [
            name, text("spec", "priorityLevelConfiguration", "name"), number("spec", "matchingPrecedence"),
            text("spec", "distinguisherMethod", "type", or: "<none>"), age, dangling?["status"] ?? "?"
        ]
    }

    private var priorityLevel: [JSON] {
        let limited = object["spec", "limited"]
        let queuing = limited?["limitResponse", "queuing"]
        return [
            name, text("spec", "type"), limited?["nominalConcurrencyShares"] ?? "<none>",
            queuing?["queues"] ?? "<none>", queuing?["handSize"] ?? "<none>", queuing?["queueLengthLimit"] ?? "<none>",
            age
        ]
    }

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
