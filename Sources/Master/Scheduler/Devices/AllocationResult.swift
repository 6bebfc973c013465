// Builds `status.allocation` of a ResourceClaim: the chosen devices, the configuration for their driver, and the nodes
// that can reach them.

import API

struct AllocationResult {
    let tree: JSON
    /// The allocation in the form in which the scheduler counts it.
    let devices: DeviceAllocation

    init(
        _ claim: DeviceClaim, _ choices: [DeviceChoice], _ classes: [String: SchedulingDeviceClass], _ node: String,
        using random: inout some RandomNumberGenerator
    ) {
        var results: [JSON] = []
        for choice in choices { results.append(Self.result(choice, using: &random)) }
        var devices: JSON = ["results": .array(results)]
        let configurations = Self.configurations(claim, choices, classes)
        if !configurations.isEmpty { devices["config"] = .array(configurations) }
        var tree: JSON = ["devices": devices]
        tree["nodeSelector"] = Self.nodes(choices, node)
        self.tree = tree
        self.devices = DeviceAllocation(tree)
    }

    private static func result(_ choice: DeviceChoice, using random: inout some RandomNumberGenerator) -> JSON {
        let device = choice.device
        var result: JSON = [
            "request": .string(choice.subRequest.name), "driver": .string(device.id.driver),
            "pool": .string(device.id.pool),
            "device": .string(device.id.device)
        ]
        if choice.subRequest.isAdmin { result["adminAccess"] = true }
        if !choice.subRequest.tolerations.isEmpty { result["tolerations"] = .array(choice.subRequest.tolerations) }
        result["bindingConditions"] = device.conditions
        result["bindingFailureConditions"] = device.failures
        guard device.isShared else { return result }
        result["shareID"] = .string(shareID(using: &random))
        let amounts = choice.amounts.sorted { $0.key < $1.key }
        if !amounts.isEmpty {
            result["consumedCapacity"] = .object(
                JSONObject(uniqueMembers: amounts.map { .init(key: $0.key, value: .string($0.value.text)) }))
        }
        return result
    }

    /// A random UUID, version 4.
    private static func shareID(using random: inout some RandomNumberGenerator) -> String {
        let high = random.next() & 0xFFFF_FFFF_FFFF_0FFF | 0x4000
        let low = random.next() & 0x3FFF_FFFF_FFFF_FFFF | 0x8000_0000_0000_0000
        func hex(_ value: UInt64, _ digits: Int) -> String {
            let text = String(value, radix: 16)
            return String(repeating: "0", count: max(0, digits - text.count)) + text
        }
        let (a, b) = (hex(high, 16), hex(low, 16))
        return "\(a.prefix(8))-\(a.dropFirst(8).prefix(4))-\(a.suffix(4))-\(b.prefix(4))-\(b.suffix(12))"
    }

    /// Builds the allocation's `config` list: each class's configuration once, then those entries of the claim's
    /// configuration that apply to an allocated request.
    private static func configurations(
        _ claim: DeviceClaim, _ choices: [DeviceChoice], _ classes: [String: SchedulingDeviceClass]
    ) -> [JSON] {
        var names: [String: [String]] = [:]
        var order: [String] = []
        for choice in choices where names[choice.className]?.contains(choice.subRequest.name) != true {
            if names[choice.className] == nil { order.append(choice.className) }
            names[choice.className, default: []].append(choice.subRequest.name)
        }
        let fromClasses = order.flatMap { name in
            (classes[name]?.configurations ?? []).map { one -> JSON in
                var entry = one
                entry["source"] = "FromClass"
                entry["requests"] = .array((names[name] ?? []).map(JSON.string))
                return entry
            }
        }
        let served = Set(choices.flatMap { [$0.subRequest.name, String($0.subRequest.name.prefix { $0 != "/" })] })
        let fromClaim = claim.configurations.compactMap { one -> JSON? in
            let requests = (one["requests"]?.elements ?? []).compactMap(\.string)
            guard requests.isEmpty || requests.contains(where: served.contains) else { return nil }
            var entry = one
            entry["source"] = "FromClaim"
            return entry
        }
        return fromClasses + fromClaim
    }

    /// Builds the allocation's node selector. It selects only `node` if any device is local or bound to that node;
    /// otherwise it combines the node selectors of all devices. Nil selects every node.
    private static func nodes(_ choices: [DeviceChoice], _ node: String) -> JSON? {
        var labels: [JSON] = []
        var fields: [JSON] = []
        for device in choices.map(\.device) {
            if case .node = device.place { return only(node) }
            if device.bindsToNode { return only(node) }
            guard case .nodes(_, let selector) = device.place else { continue }
            for term in selector["nodeSelectorTerms"]?.elements ?? [] {
                labels += (term["matchExpressions"]?.elements ?? []).filter { !labels.contains($0) }
                fields += (term["matchFields"]?.elements ?? []).filter { !fields.contains($0) }
            }
        }
        if labels.isEmpty && fields.isEmpty { return nil }
        var term: JSON = [:]
        if !labels.isEmpty { term["matchExpressions"] = .array(labels) }
        if !fields.isEmpty { term["matchFields"] = .array(fields) }
        return ["nodeSelectorTerms": [term]]
    }

    private static func only(_ node: String) -> JSON {
        let field: JSON = ["key": "metadata.name", "operator": "In", "values": [.string(node)]]
        return ["nodeSelectorTerms": [["matchFields": [field]]]]
    }
}
