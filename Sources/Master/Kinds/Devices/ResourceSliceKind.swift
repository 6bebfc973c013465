// Validation of ResourceSlices, in which a driver publishes the devices of a node or of the whole cluster.
import API
import Objects

struct ResourceSliceKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }
    static let devicesMax = 128
    static let counterSetsMax = 8
    static let traitsMax = 32
    static let taintsMax = 16
    private static let places = ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"]

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        DriverNames.check(spec[text: "driver"], at: path["driver"], &issues)
        pool(spec["pool"] ?? [:], at: path["pool"], &issues)
        place(spec, at: path, &issues)
        if spec.has("sharedCounters") && spec.has("devices") {
            issues.invalid(path, "", "only one of `sharedCounters` or `devices` is allowed")
        }
        let devices = spec[list: "devices"]
        let isOwnPlace = spec["perDeviceNodeSelection"] == true
        DeviceClaimValidation.each(devices, at: path["devices"], max: Self.devicesMax, &issues) { one, here, issues in
            device(one, hasOwnPlace: isOwnPlace, at: here, &issues)
        }
        DeviceClaimValidation.unique(devices.map { $0[text: "name"] }, at: path["devices"], &issues)
        let counters = spec[list: "sharedCounters"]
        let countersPath = path["sharedCounters"]
        DeviceClaimValidation.each(counters, at: countersPath, max: Self.counterSetsMax, &issues) { one, here, issues in
            issues.invalid(here["name"], .string(one[text: "name"]), Names.label(one[text: "name"]))
            if one["counters"]?.object?.isEmpty ?? true { issues.required(here["counters"]) }
        }
        DeviceClaimValidation.unique(counters.map { $0[text: "name"] }, at: countersPath, &issues)
    }

    private func pool(_ pool: JSON, at path: FieldPath, _ issues: inout Issues) {
        DeviceNames.pool(pool[text: "name"], at: path["name"], &issues)
        let count = pool["resourceSliceCount"]?.int ?? 0
        if count <= 0 { issues.invalid(path["resourceSliceCount"], .int(count), "must be greater than zero") }
        if let generation = pool["generation"]?.int, generation < 0 {
            issues.invalid(path["generation"], .int(generation), "must be greater than or equal to zero")
        }
    }

    /// Checks that exactly one of the node selection fields is set.
    private func place(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if spec["nodeName"] == "" {
            issues.invalid(path["nodeName"], "", "must be either unset or set to a non-empty string")
        } else if let name = spec["nodeName"]?.string {
            issues.invalid(path["nodeName"], .string(name), Names.dnsSubdomain(name))
        }
        for member in ["allNodes", "perDeviceNodeSelection"] where spec[member] == false {
            issues.invalid(path[member], false, "must be either unset or set to true")
        }
        if let selector = spec["nodeSelector"], !selector.isNull {
            AffinityValidation.selector(selector, at: path["nodeSelector"], &issues)
            let terms = selector[list: "nodeSelectorTerms"]
            if terms.count != 1 {
                issues.invalid(
                    path["nodeSelector"]["nodeSelectorTerms"], .array(terms),
                    "must have exactly one node selector term")
            }
        }
        let given = Self.places.filter { spec.has($0) && spec[$0] != false && spec[$0] != "" }
        let text = "exactly one of \(Self.places.map { "`\($0)`" }.joined(separator: ", ")) is required"
        if given.isEmpty { issues.required(path, text) }
        if given.count > 1 {
            let shown = "{\(given.map { "`\($0)`" }.joined(separator: ", "))}"
            issues.invalid(path, .string(shown), text + ", but multiple fields are set")
        }
    }

    private func device(_ device: JSON, hasOwnPlace: Bool, at path: FieldPath, _ issues: inout Issues) {
        let name = device[text: "name"]
        issues.invalid(path["name"], .string(name), Names.label(name))
        let attributes = device["attributes"]?.sortedMembers ?? []
        let capacity = device["capacity"]?.sortedMembers ?? []
        if attributes.count + capacity.count > Self.traitsMax {
            let text = "the total number of attributes and capacities must not exceed \(Self.traitsMax)"
            issues.invalid(path, .int(Int64(attributes.count + capacity.count)), text)
        }
        for member in capacity { DeviceNames.attribute(member.key, at: path["capacity"], &issues) }
        for member in attributes {
            DeviceNames.attribute(member.key, at: path["attributes"], &issues)
            if member.value.object?.count != 1 {
                issues.invalid(path["attributes"].key(member.key), "", "exactly one value must be specified")
            }
        }
        let taints = device[list: "taints"]
        DeviceClaimValidation.each(taints, at: path["taints"], max: Self.taintsMax, &issues) { taint, here, issues in
            issues.invalid(here["key"], .string(taint[text: "key"]), Names.qualifiedName(taint[text: "key"]))
            issues.needOneOf(taint, "effect", DeviceNames.effects, at: here)
        }
        let own = ["nodeName", "nodeSelector", "allNodes"].filter(device.has)
        if !hasOwnPlace && !own.isEmpty {
            let text =
                "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true "
                + "in the ResourceSlice spec"
            issues.invalid(path, nil, text)
        } else if hasOwnPlace && own.count != 1 {
            let text =
                "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is "
                + "set to true in the ResourceSlice spec"
            if own.isEmpty { issues.required(path, text) } else { issues.invalid(path, nil, text) }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        for member in ["driver", "nodeName"] {
            issues.immutable(FieldPath("spec")[member], new["spec", member], old["spec", member])
        }
        issues.immutable("spec.pool.name", new["spec", "pool", "name"], old["spec", "pool", "name"])
    }
}
