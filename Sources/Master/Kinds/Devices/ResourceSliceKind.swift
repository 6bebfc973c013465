// Validation of ResourceSlices, in which a driver publishes the devices of a node or of the whole cluster.
import API
import CEL
import Objects

struct ResourceSliceKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }
    static let devicesMax = 128
    /// The limit for a slice in which a device has taints or consumes counters.
    private static let advancedDevicesMax: Int = 64
    static let counterSetsMax = 8
    private static let countersMax: Int = 32
    private static let counterUsesMax: Int = 2
    private static let bindingConditionsMax: Int = 4
    static let attributesAndCapacitiesMax = 32
    static let taintsMax = 16
    static let attributeBytesMax: Int = 64
    private static let nodeSelectionFields = ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"]

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object = withTimedDefaults(write.object, now: write.now)
        dropGatedFields(&write.object, old: nil)
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        write.object = withTimedDefaults(write.object, now: write.now)
        dropGatedFields(&write.object, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        guard let driver = write.object["spec", "driver"]?.string, driver != driver.lowercased() else { return [] }
        return ["spec.driver: driver names should be lowercase; \(Go.quote(driver)) contains uppercase characters"]
    }

    /// Drops the fields whose feature gate is off by default in Kubernetes, unless the stored slice has them.
    private func dropGatedFields(_ slice: inout JSON, old: JSON?) {
        let lists: [String] = ["bools", "ints", "strings", "versions"]
        func withLists(_ device: JSON) -> [String] {
            (device["attributes"]?.object?.members ?? []).filter { lists.contains(where: $0.value.has) }.map(\.key)
        }
        let stored: [JSON] = old?["spec", "devices"]?.elements ?? []
        let keepsMappings: Bool = stored.contains { $0.has("nodeAllocatableResourceMappings") }
        let keepsLists: Bool = stored.contains { !withLists($0).isEmpty }
        guard slice.has("spec") else { return }
        slice.modify("spec") { (spec: inout JSON) in
            spec.editElements("devices") { (device: inout JSON) in
                if !keepsMappings { device["nodeAllocatableResourceMappings"] = JSON?.none }
                for name in withLists(device) where !keepsLists {
                    for list in lists { device["attributes", name, list] = JSON?.none }
                }
            }
        }
    }

    /// Gives each taint a `timeAdded`, from which tolerations count.
    func withTimedDefaults(_ object: JSON, now: Double) -> JSON {
        guard var devices = object["spec", "devices"]?.array else { return object }
        for index in devices.indices {
            guard var taints = devices[index]["taints"]?.array else { continue }
            for place in taints.indices where !taints[place].has("timeAdded") {
                taints[place]["timeAdded"] = .string(Timestamp.text(now))
            }
            devices[index]["taints"] = .array(taints)
        }
        var slice: JSON = object
        slice["spec", "devices"] = .array(devices)
        return slice
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        DriverNames.check(spec[text: "driver"], at: path["driver"], &issues)
        validatePool(spec["pool"] ?? [:], at: path["pool"], &issues)
        validateNodeSelection(spec, at: path, &issues)
        if spec.has("sharedCounters") && spec.has("devices") {
            issues.invalid(path, "", "only one of `sharedCounters` or `devices` is allowed")
        }
        let devices = spec[list: "devices"]
        let selectsNodesPerDevice = spec["perDeviceNodeSelection"] == true
        let isAdvanced: Bool = devices.contains { !$0[list: "taints"].isEmpty || !$0[list: "consumesCounters"].isEmpty }
        let limit: Int = isAdvanced ? Self.advancedDevicesMax : Self.devicesMax
        if devices.count > limit { issues.tooMany(path["devices"], count: devices.count, max: limit) }
        for (index, device) in devices.enumerated() where devices.count <= Self.devicesMax {
            validateDevice(device, selectsNodesPerDevice: selectsNodesPerDevice, at: path["devices"][index], &issues)
        }
        DeviceClaimValidation.validateUnique(devices.map { $0[text: "name"] }, at: path["devices"], &issues)
        let counters = spec[list: "sharedCounters"]
        let countersPath = path["sharedCounters"]
        DeviceClaimValidation.validateEach(counters, at: countersPath, max: Self.counterSetsMax, &issues) {
            item, itemPath, issues in
            validateCounters(item, named: "name", at: itemPath, &issues)
        }
        DeviceClaimValidation.validateUnique(counters.map { $0[text: "name"] }, at: countersPath, &issues)
    }

    /// Checks a set of counters, or a device's use of one.
    private func validateCounters(_ set: JSON, named field: String, at path: FieldPath, _ issues: inout Issues) {
        issues.requireName(path[field], set[text: field], Names.label)
        let names: [String] = set["counters"]?.object?.keys ?? []
        if names.isEmpty { issues.required(path["counters"]) }
        if names.count > Self.countersMax {
            issues.tooMany(path["counters"], count: names.count, max: Self.countersMax)
        }
        for name in names { issues.invalid(path["counters"], .string(name), Names.label(name)) }
    }

    private func validateAttribute(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if value.object?.count != 1 { issues.invalid(path, "", "exactly one value must be specified") }
        for field in ["string", "version"] where value[text: field].utf8.count > Self.attributeBytesMax {
            issues.tooLong(path[field], bytesMax: Self.attributeBytesMax)
        }
        guard let version = value["version"]?.string else { return }
        do { _ = try SemanticVersion(version) } catch {
            issues.invalid(path["version"], .string(version), "must be a string compatible with semver.org spec 2.0.0")
        }
    }

    static func validateBindingConditions(_ device: JSON, at path: FieldPath, _ issues: inout Issues) {
        let fields: [String] = ["bindingConditions", "bindingFailureConditions"]
        let awaited: Set<JSON> = Set(device[list: fields[0]])
        for (field, other) in zip(fields, fields.reversed()) {
            let types: [JSON] = device[list: field]
            DeviceClaimValidation.validateEach(types, at: path[field], max: bindingConditionsMax, &issues) {
                type, itemPath, issues in
                issues.invalid(itemPath, type, Names.qualifiedName(type.string ?? ""))
            }
            DeviceClaimValidation.validateUnique(types.map { $0.string ?? "" }, at: path[field], &issues)
            for (index, type) in types.enumerated() where field == fields[1] && awaited.contains(type) {
                issues.invalid(path[field][index], type, "\(field) must not overlap with \(other)")
            }
            if device.has(other) && !device.has(field) {
                issues.invalid(path[field], nil, "\(field) are required to use \(other)")
            }
        }
    }

    private func validatePool(_ pool: JSON, at path: FieldPath, _ issues: inout Issues) {
        DeviceNames.validatePoolName(pool[text: "name"], at: path["name"], &issues)
        let count = pool["resourceSliceCount"]?.int ?? 0
        if count <= 0 { issues.invalid(path["resourceSliceCount"], .int(count), "must be greater than zero") }
        if let generation = pool["generation"]?.int, generation < 0 {
            issues.invalid(path["generation"], .int(generation), "must be greater than or equal to zero")
        }
    }

    /// Checks that exactly one of the node selection fields is set.
    private func validateNodeSelection(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        if spec["nodeName"] == "" {
            issues.invalid(path["nodeName"], "", "must be either unset or set to a non-empty string")
        } else if let name = spec["nodeName"]?.string {
            issues.invalid(path["nodeName"], .string(name), Names.dnsSubdomain(name))
        }
        for field in ["allNodes", "perDeviceNodeSelection"] where spec[field] == false {
            issues.invalid(path[field], false, "must be either unset or set to true")
        }
        if let selector = spec["nodeSelector"], !selector.isNull {
            AffinityValidation.validateNodeSelector(selector, at: path["nodeSelector"], &issues)
            let terms = selector[list: "nodeSelectorTerms"]
            if terms.count != 1 {
                issues.invalid(
                    path["nodeSelector"]["nodeSelectorTerms"], .array(terms),
                    "must have exactly one node selector term")
            }
        }
        let setFields = Self.nodeSelectionFields.filter { spec.has($0) && spec[$0] != false && spec[$0] != "" }
        let detail = "exactly one of \(Self.nodeSelectionFields.map { "`\($0)`" }.joined(separator: ", ")) is required"
        if setFields.isEmpty { issues.required(path, detail) }
        if setFields.count > 1 {
            let printedFields = "{\(setFields.map { "`\($0)`" }.joined(separator: ", "))}"
            issues.invalid(path, .string(printedFields), detail + ", but multiple fields are set")
        }
    }

    /// `selectsNodesPerDevice` is the slice's `perDeviceNodeSelection`.
    private func validateDevice(_ device: JSON, selectsNodesPerDevice: Bool, at path: FieldPath, _ issues: inout Issues)
    {
        let name = device[text: "name"]
        issues.invalid(path["name"], .string(name), Names.label(name))
        let attributes = device["attributes"]?.sortedMembers ?? []
        let capacity = device["capacity"]?.sortedMembers ?? []
        if attributes.count + capacity.count > Self.attributesAndCapacitiesMax {
            let detail =
                "the total number of attributes and capacities must not exceed \(Self.attributesAndCapacitiesMax)"
            issues.invalid(path, .int(Int64(attributes.count + capacity.count)), detail)
        }
        for entry in capacity { DeviceNames.validateAttributeName(entry.key, at: path["capacity"], &issues) }
        for entry in capacity where entry.value.has("requestPolicy") {
            let policyPath: FieldPath = path["capacity"].key(entry.key)["requestPolicy"]
            if device["allowMultipleAllocations"]?.bool == true {
                RequestPolicyValidation.check(entry.value, at: policyPath, &issues)
            } else {
                issues.forbidden(policyPath, "allowMultipleAllocations must be true")
            }
        }
        Self.validateBindingConditions(device, at: path, &issues)
        let uses: [JSON] = device[list: "consumesCounters"]
        if uses.count > Self.counterUsesMax {
            issues.tooMany(path["consumesCounters"], count: uses.count, max: Self.counterUsesMax)
        }
        for (index, use) in uses.enumerated() {
            validateCounters(use, named: "counterSet", at: path["consumesCounters"][index], &issues)
        }
        DeviceClaimValidation.validateUnique(uses.map { $0[text: "counterSet"] }, at: path["consumesCounters"], &issues)
        for entry in attributes {
            DeviceNames.validateAttributeName(entry.key, at: path["attributes"], &issues)
            validateAttribute(entry.value, at: path["attributes"].key(entry.key), &issues)
        }
        let taints = device[list: "taints"]
        DeviceClaimValidation.validateEach(taints, at: path["taints"], max: Self.taintsMax, &issues) {
            taint, itemPath, issues in
            issues.invalid(itemPath["key"], .string(taint[text: "key"]), Names.qualifiedName(taint[text: "key"]))
            issues.invalid(itemPath["value"], taint["value"], Names.labelValue(taint[text: "value"]))
            issues.requireOneOf(taint, "effect", DeviceNames.effects, at: itemPath)
        }
        if selectsNodesPerDevice {
            validateNodeSelection(ofDevice: device, at: path, &issues)
        } else if ["nodeName", "nodeSelector", "allNodes"].contains(where: device.has) {
            let detail =
                "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true "
                + "in the ResourceSlice spec"
            issues.invalid(path, nil, detail)
        }
    }

    private func validateNodeSelection(ofDevice device: JSON, at path: FieldPath, _ issues: inout Issues) {
        var setFields: [String] = []
        if let name = device["nodeName"]?.string {
            issues.invalid(
                path["nodeName"], .string(name), name.isEmpty ? ["must not be empty"] : Names.dnsSubdomain(name))
            if !name.isEmpty { setFields.append("`nodeName`") }
        }
        if let selector = device["nodeSelector"], !selector.isNull {
            AffinityValidation.validateNodeSelector(selector, at: path["nodeSelector"], &issues)
            setFields.append("`nodeSelector`")
        }
        if device["allNodes"]?.bool == true { setFields.append("`allNodes`") }
        if device["allNodes"]?.bool == false {
            issues.invalid(path["allNodes"], false, "must be either unset or set to true")
        }
        let detail: String =
            "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is "
            + "set to true in the ResourceSlice spec"
        if setFields.isEmpty { issues.required(path, detail) }
        if setFields.count > 1 { issues.invalid(path, .string("{\(setFields.joined(separator: ", "))}"), detail) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.addNewFaults(of: new, since: old, check)
        for field in ["driver", "nodeName"] {
            issues.immutable(FieldPath("spec")[field], new["spec", field], old["spec", field])
        }
        issues.immutable("spec.pool.name", new["spec", "pool", "name"], old["spec", "pool", "name"])
    }
}
