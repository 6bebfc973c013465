// Validation of ResourceSlices, in which a driver publishes the devices of a node or of the whole cluster.
import API
import CEL
import Objects

struct ResourceSliceKind: StoredKind {
    init() {}
    var isNamespaced: Bool { false }
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }
    static let devicesMax = 128
    static let counterSetsMax = 8
    static let attributesAndCapacitiesMax = 32
    static let taintsMax = 16
    static let attributeBytesMax: Int = 64
    private static let nodeSelectionFields = ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"]

    func prepareNewObject(_ write: inout WriteRequest) { dateTaints(&write) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) { dateTaints(&write) }

    /// Gives each taint a `timeAdded`, from which tolerations count.
    private func dateTaints(_ write: inout WriteRequest) {
        guard var devices = write.object["spec", "devices"]?.array else { return }
        for index in devices.indices {
            guard var taints = devices[index]["taints"]?.array else { continue }
            for place in taints.indices where !taints[place].has("timeAdded") {
                taints[place]["timeAdded"] = .string(Timestamp.text(write.now))
            }
            devices[index]["taints"] = .array(taints)
        }
        write.object["spec", "devices"] = .array(devices)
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
        DeviceClaimValidation.validateEach(devices, at: path["devices"], max: Self.devicesMax, &issues) {
            item, itemPath, issues in
            validateDevice(item, selectsNodesPerDevice: selectsNodesPerDevice, at: itemPath, &issues)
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
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path[field], .string(set[text: field]), Names.label(set[text: field]))
        let names: [String] = set["counters"]?.object?.keys ?? []
        if names.isEmpty { issues.required(path["counters"]) }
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
        var seen: Set<JSON> = []
        for (field, other) in zip(fields, fields.reversed()) {
            for (index, type) in device[list: field].enumerated() {
                issues.invalid(path[field][index], type, Names.qualifiedName(type.string ?? ""))
                if !seen.insert(type).inserted { issues.duplicate(path[field][index], type) }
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
        for entry in capacity where entry.value.has("requestPolicy") && device["allowMultipleAllocations"] != true {
            issues.forbidden(path["capacity"].key(entry.key)["requestPolicy"], "allowMultipleAllocations must be true")
        }
        Self.validateBindingConditions(device, at: path, &issues)
        let uses: [JSON] = device[list: "consumesCounters"]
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
        let setFields = ["nodeName", "nodeSelector", "allNodes"].filter(device.has)
        if !selectsNodesPerDevice && !setFields.isEmpty {
            let detail =
                "`nodeName`, `nodeSelector` and `allNodes` can only be set if `perDeviceNodeSelection` is set to true "
                + "in the ResourceSlice spec"
            issues.invalid(path, nil, detail)
        } else if selectsNodesPerDevice && setFields.count != 1 {
            let detail =
                "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required when `perDeviceNodeSelection` is "
                + "set to true in the ResourceSlice spec"
            if setFields.isEmpty { issues.required(path, detail) } else { issues.invalid(path, nil, detail) }
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        check(new, &issues)
        for field in ["driver", "nodeName"] {
            issues.immutable(FieldPath("spec")[field], new["spec", field], old["spec", field])
        }
        issues.immutable("spec.pool.name", new["spec", "pool", "name"], old["spec", "pool", "name"])
    }
}
