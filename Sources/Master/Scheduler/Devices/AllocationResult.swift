// Builds `status.allocation` of a ResourceClaim: the chosen devices, the configuration for their driver, and the nodes
// that can reach them.

import API

struct AllocationResult {
    /// The value for `status.allocation`.
    let json: JSON
    /// The allocation in the form in which the scheduler counts it.
    let devices: DeviceAllocation

    /// `choices` are the devices that the search found for `claim` on the node named `node`. `classes` are all
    /// DeviceClasses by name, and `random` generates the share IDs.
    init(
        _ claim: DeviceClaim, _ choices: [DeviceChoice], _ classes: [String: SchedulingDeviceClass], _ node: String,
        using random: inout some RandomNumberGenerator
    ) {
        var results: [JSON] = []
        for choice in choices { results.append(Self.result(choice, using: &random)) }
        var devices: JSON = ["results": .array(results)]
        let configurations = Self.configurations(claim, choices, classes)
        if !configurations.isEmpty { devices["config"] = .array(configurations) }
        var json: JSON = ["devices": devices]
        json["nodeSelector"] = Self.nodeSelector(choices, node)
        self.json = json
        self.devices = DeviceAllocation(json)
    }

    /// Builds one entry of `devices.results`.
    private static func result(_ choice: DeviceChoice, using random: inout some RandomNumberGenerator) -> JSON {
        let device = choice.device
        var result: JSON = [
            "request": .string(choice.subRequest.name), "driver": .string(device.id.driver),
            "pool": .string(device.id.pool),
            "device": .string(device.id.device)
        ]
        if choice.subRequest.isAdminAccess { result["adminAccess"] = true }
        if !choice.subRequest.tolerations.isEmpty { result["tolerations"] = .array(choice.subRequest.tolerations) }
        result["bindingConditions"] = device.bindingConditions
        result["bindingFailureConditions"] = device.bindingFailureConditions
        // Only a device with `allowMultipleAllocations` gets a share ID and the consumed amounts.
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
        // Set the version (4) in the high half and the variant (binary 10) in the low half.
        let high = (random.next() & 0xFFFF_FFFF_FFFF_0FFF) | 0x4000
        let low = (random.next() & 0x3FFF_FFFF_FFFF_FFFF) | 0x8000_0000_0000_0000
        func hex(_ value: UInt64, _ digits: Int) -> String {
            let text = String(value, radix: 16)
            return String(repeating: "0", count: max(0, digits - text.count)) + text
        }
        let (highHex, lowHex) = (hex(high, 16), hex(low, 16))
        let firstHalf = "\(highHex.prefix(8))-\(highHex.dropFirst(8).prefix(4))-\(highHex.suffix(4))"
        return "\(firstHalf)-\(lowHex.prefix(4))-\(lowHex.suffix(12))"
    }

    /// Builds the allocation's `config` list: each class's configuration once, then those entries of the claim's
    /// configuration that apply to an allocated request.
    private static func configurations(
        _ claim: DeviceClaim, _ choices: [DeviceChoice], _ classes: [String: SchedulingDeviceClass]
    ) -> [JSON] {
        var requestsByClass: [String: [String]] = [:]
        var classOrder: [String] = []
        for choice in choices where requestsByClass[choice.className]?.contains(choice.subRequest.name) != true {
            if requestsByClass[choice.className] == nil { classOrder.append(choice.className) }
            requestsByClass[choice.className, default: []].append(choice.subRequest.name)
        }
        let fromClasses = classOrder.flatMap { name in
            (classes[name]?.configurations ?? []).map { configuration -> JSON in
                var entry = configuration
                entry["source"] = "FromClass"
                entry["requests"] = .array((requestsByClass[name] ?? []).map(JSON.string))
                return entry
            }
        }
        // A configuration may name a subrequest (`request/subrequest`) or its parent request.
        let allocatedRequests = Set(
            choices.flatMap { [$0.subRequest.name, String($0.subRequest.name.prefix { $0 != "/" })] })
        let fromClaim = claim.configurations.compactMap { configuration -> JSON? in
            let requests = (configuration["requests"]?.elements ?? []).compactMap(\.string)
            guard requests.isEmpty || requests.contains(where: allocatedRequests.contains) else { return nil }
            var entry = configuration
            entry["source"] = "FromClaim"
            return entry
        }
        return fromClasses + fromClaim
    }

    /// Builds the allocation's node selector. It selects only `node` if any device is local or bound to that node;
    /// otherwise it combines the node selectors of all devices. Nil selects every node.
    private static func nodeSelector(_ choices: [DeviceChoice], _ node: String) -> JSON? {
        var labelExpressions: [JSON] = []
        var fieldExpressions: [JSON] = []
        for device in choices.map(\.device) {
            // `.node` is a device with a `nodeName`, and `.nodes` one with a `nodeSelector`.
            if case .node = device.nodeSelection { return singleNodeSelector(node) }
            if device.bindsToNode { return singleNodeSelector(node) }
            guard case .nodes(_, let selector) = device.nodeSelection else { continue }
            for term in selector["nodeSelectorTerms"]?.elements ?? [] {
                labelExpressions += (term["matchExpressions"]?.elements ?? []).filter { !labelExpressions.contains($0) }
                fieldExpressions += (term["matchFields"]?.elements ?? []).filter { !fieldExpressions.contains($0) }
            }
        }
        if labelExpressions.isEmpty && fieldExpressions.isEmpty { return nil }
        var term: JSON = [:]
        if !labelExpressions.isEmpty { term["matchExpressions"] = .array(labelExpressions) }
        if !fieldExpressions.isEmpty { term["matchFields"] = .array(fieldExpressions) }
        return ["nodeSelectorTerms": [term]]
    }

    private static func singleNodeSelector(_ node: String) -> JSON {
        let field: JSON = ["key": "metadata.name", "operator": "In", "values": [.string(node)]]
        return ["nodeSelectorTerms": [["matchFields": [field]]]]
    }
}
