// Validation of a ResourceClaim's spec: device requests, the constraints between them, and configuration.
import API
import CEL
import Objects

struct DeviceClaimValidation {
    static let requestsMax = 32
    static let constraintsMax = 32
    static let configurationsMax = 32
    static let selectorsMax = 32
    static let subrequestsMax = 8
    private static let resultsMax: Int = 32
    static let expressionBytesMax = 10 * 1024
    static let parameterBytesMax = 10 * 1024

    /// The names of requests, and `request/subrequest`.
    private let requestNames: Set<String>

    init(_ spec: JSON) {
        var requestNames = Set<String>()
        for request in spec["devices"]?[list: "requests"] ?? [] {
            let name = request[text: "name"]
            requestNames.insert(name)
            for subrequest in request[list: "firstAvailable"] {
                requestNames.insert("\(name)/\(subrequest[text: "name"])")
            }
        }
        self.requestNames = requestNames
    }

    static func validateSpec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        DeviceClaimValidation(spec).check(spec["devices"] ?? [:], at: path["devices"], &issues)
    }

    private func check(_ devices: JSON, at path: FieldPath, _ issues: inout Issues) {
        let requests = devices[list: "requests"]
        Self.validateEach(requests, at: path["requests"], max: Self.requestsMax, &issues) { request, itemPath, issues in
            validateRequest(request, at: itemPath, &issues)
        }
        Self.validateUnique(requests.map { $0[text: "name"] }, at: path["requests"], &issues)
        let constraints = devices[list: "constraints"]
        Self.validateEach(constraints, at: path["constraints"], max: Self.constraintsMax, &issues) {
            item, itemPath, issues in
            validateConstraint(item, at: itemPath, &issues)
        }
        let configurations = devices[list: "config"]
        Self.validateEach(configurations, at: path["config"], max: Self.configurationsMax, &issues) {
            item, itemPath, issues in
            validateRequestReferences(item[list: "requests"], at: itemPath["requests"], &issues)
            Self.validateConfiguration(item, at: itemPath, &issues)
        }
    }

    private func validateRequest(_ request: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = request[text: "name"]
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path["name"], .string(name), Names.label(name))
        let detail = "exactly one of `exactly` or `firstAvailable` is required"
        let subrequests = request[list: "firstAvailable"]
        switch (request.has("exactly"), !subrequests.isEmpty) {
        case (false, false): issues.required(path, detail)
        case (true, true): issues.invalid(path, nil, detail + ", but multiple fields are set")
        case (true, false): validateDeviceRequest(request["exactly"] ?? [:], at: path["exactly"], &issues)
        case (false, true):
            let subrequestsPath = path["firstAvailable"]
            Self.validateEach(subrequests, at: subrequestsPath, max: Self.subrequestsMax, &issues) {
                item, itemPath, issues in
                let name = item[text: "name"]
                issues.invalid(itemPath["name"], .string(name), Names.label(name))
                validateDeviceRequest(item, at: itemPath, &issues)
            }
            Self.validateUnique(subrequests.map { $0[text: "name"] }, at: subrequestsPath, &issues)
        }
    }

    /// Checks the `exactly` of a request, or one element of its `firstAvailable`.
    private func validateDeviceRequest(_ request: JSON, at path: FieldPath, _ issues: inout Issues) {
        issues.requireName(path["deviceClassName"], request[text: "deviceClassName"], Names.dnsSubdomain)
        Self.validateSelectors(request[list: "selectors"], at: path["selectors"], &issues)
        let count = request["count"]?.int ?? 0
        switch request[text: "allocationMode"] {
        case "All":
            if count != 0 {
                let detail = "must not be specified when allocationMode is 'All'"
                issues.invalid(path["count"], .int(count), detail)
            }
        case "ExactCount":
            if count <= 0 { issues.invalid(path["count"], .int(count), "must be greater than zero") }
        case let other: issues.unsupported(path["allocationMode"], .string(other), ["All", "ExactCount"])
        }
        for (i, toleration) in request[list: "tolerations"].enumerated() {
            Self.validateToleration(toleration, at: path["tolerations"][i], &issues)
        }
    }

    private func validateConstraint(_ constraint: JSON, at path: FieldPath, _ issues: inout Issues) {
        validateRequestReferences(constraint[list: "requests"], at: path["requests"], &issues)
        let setFields = ["matchAttribute", "distinctAttribute"].filter(constraint.has)
        guard let field = setFields.first else {
            // Kubernetes' message ends like this although no field is set.
            let detail = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required"
            return issues.required(path, detail + ", but multiple fields are set")
        }
        DeviceNames.validateAttributeName(constraint[text: field], requiresDomain: true, at: path[field], &issues)
    }

    private func validateRequestReferences(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        Self.validateEach(values, at: path, max: Self.requestsMax, &issues) { value, itemPath, issues in
            validateRequestReference(value.string ?? "", at: itemPath, &issues)
        }
        Self.validateUnique(values.map { $0.string ?? "" }, at: path, &issues)
    }

    private func validateRequestReference(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if requestNames.contains(name) { return }
        let parts: [String] = name.split(byte: "/", omittingEmptySubsequences: false).map(String.init)
        for part in parts where parts.count <= 2 { issues.invalid(path, .string(part), Names.label(part)) }
        let detail =
            "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
        issues.invalid(path, .string(name), detail)
    }

    /// Checks the devices that a scheduler has allocated to the claim. Kubelets pass their names on to drivers.
    func validateAllocation(_ allocation: JSON, at path: FieldPath, _ issues: inout Issues) {
        let devices: JSON = allocation["devices"] ?? [:]
        let (results, configurations): ([JSON], [JSON]) = (devices[list: "results"], devices[list: "config"])
        Self.validateEach(results, at: path["devices"]["results"], max: Self.resultsMax, &issues) {
            result, place, issues in
            validateRequestReference(result[text: "request"], at: place["request"], &issues)
            DeviceNames.validateIdentity(of: result, at: place, &issues)
            ResourceSliceKind.validateBindingConditions(result, at: place, &issues)
        }
        // The classes and the claim each add their configurations.
        Self.validateEach(configurations, at: path["devices"]["config"], max: 2 * Self.configurationsMax, &issues) {
            configuration, place, issues in
            issues.requireOneOf(configuration, "source", ["FromClaim", "FromClass"], at: place)
            validateRequestReferences(configuration[list: "requests"], at: place["requests"], &issues)
            Self.validateConfiguration(configuration, at: place, &issues)
        }
        if let selector = allocation["nodeSelector"] {
            AffinityValidation.validateNodeSelector(selector, at: path["nodeSelector"], &issues)
        }
    }
}

// Checks that are shared with the validation of DeviceClasses and ResourceSlices.
extension DeviceClaimValidation {
    /// Calls `body` with each element and its path, unless the list has more than `max` elements.
    static func validateEach(
        _ values: [JSON], at path: FieldPath, max: Int, _ issues: inout Issues,
        _ body: (JSON, FieldPath, inout Issues) -> Void
    ) {
        if values.count > max { return issues.tooMany(path, count: values.count, max: max) }
        for (i, value) in values.enumerated() { body(value, path[i], &issues) }
    }

    static func validateUnique(_ values: [String], at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, value) in values.enumerated() where !seen.insert(value).inserted {
            issues.duplicate(path[i], .string(value))
        }
    }

    static func validateSelectors(_ selectors: [JSON], at path: FieldPath, _ issues: inout Issues) {
        validateEach(selectors, at: path, max: selectorsMax, &issues) { selector, itemPath, issues in
            guard let expression = selector["cel", "expression"]?.string else {
                return issues.required(itemPath["cel"])
            }
            let expressionPath = itemPath["cel"]["expression"]
            if expression.isEmpty { issues.required(expressionPath) }
            if expression.utf8.count > expressionBytesMax {
                return issues.tooLong(expressionPath, bytesMax: expressionBytesMax)
            }
            guard !expression.isEmpty else { return }
            do throws(CELDeviceSelector.CompileError) {
                if try CELDeviceSelector(expression).isTooComplex {
                    issues.forbidden(expressionPath, "too complex, exceeds cost limit")
                }
            } catch { issues.invalid(expressionPath, .string(expression), error.message) }
        }
    }

    static func validateConfiguration(_ configuration: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let opaque = configuration["opaque"], !opaque.isNull else { return issues.required(path["opaque"]) }
        DriverNames.check(opaque[text: "driver"], at: path["opaque"]["driver"], &issues)
        validateOpaqueValue(opaque["parameters"], at: path["opaque"]["parameters"], &issues)
    }

    /// Checks JSON that only a driver understands.
    static func validateOpaqueValue(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let value, !value.isNull else { return issues.required(path) }
        if value.text.utf8.count > parameterBytesMax {
            issues.tooLong(path, bytesMax: parameterBytesMax)
        } else if value.object == nil {
            issues.invalid(path, "<value omitted>", "must be a valid JSON object")
        }
    }

    private static func validateToleration(_ toleration: JSON, at path: FieldPath, _ issues: inout Issues) {
        let key = toleration[text: "key"]
        let value = toleration[text: "value"]
        if !key.isEmpty { issues.invalid(path["key"], .string(key), Names.qualifiedName(key)) }
        switch toleration[text: "operator"] {
        case "Exists":
            if !value.isEmpty {
                issues.invalid(path["value"], .string(value), "must be empty for operator `Exists`")
            }
        case "Equal": issues.invalid(path["value"], .string(value), Names.labelValue(value))
        case "": issues.required(path["operator"])
        case let other: issues.unsupported(path["operator"], .string(other), ["Equal", "Exists"])
        }
        let effect = toleration[text: "effect"]
        if !effect.isEmpty { issues.oneOf(path["effect"], .string(effect), DeviceNames.effects) }
    }
}

/// Names of attributes, capacities and pools.
enum DeviceNames {
    /// The effects of device taints and tolerations.
    static let effects = ["NoExecute", "NoSchedule", "None"]
    /// The limit for the name of an attribute or capacity, without its domain.
    static let idBytesMax = 32
    static let poolBytesMax = 253

    /// Checks an attribute's name, `name` or `domain/name`. With `requiresDomain` the domain is required.
    static func validateAttributeName(
        _ text: String, requiresDomain: Bool = false, at path: FieldPath, _ issues: inout Issues
    ) {
        let parts: [String] = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
        // Kubernetes accepts any name with several slashes.
        if parts.count > 2 { return }
        if parts.count == 2 {
            if parts[0].isEmpty {
                issues.invalid(path, "", "the domain must not be empty")
            } else {
                DriverNames.check(parts[0], at: path, &issues)
            }
        }
        let name = parts.last ?? ""
        if name.isEmpty && parts.count == 2 { issues.invalid(path, "", "the name must not be empty") }
        if name.utf8.count > idBytesMax { issues.tooLong(path, bytesMax: idBytesMax) }
        let hasValidStart = name.utf8.first.map { !Names.isDigit($0) } ?? false
        let isIdentifier =
            hasValidStart
            && name.utf8.allSatisfy {
                Names.isDigit($0) || Names.isLetter($0) || $0 == UInt8(ascii: "_")
            }
        if !isIdentifier && !(name.isEmpty && parts.count == 2) {
            issues.invalid(
                path, .string(name),
                "a valid C identifier must start with alphabetic character or '_', followed by a string of "
                    + "alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for "
                    + "validation is '[A-Za-z_][A-Za-z0-9_]*')")
        }
        if requiresDomain && parts.count < 2 {
            let detail = "a fully qualified name must be a domain and a name separated by a slash"
            issues.invalid(path, .string(name), detail)
        }
    }

    /// Checks the fields that name an allocated device, or a share of one.
    static func validateIdentity(of device: JSON, at path: FieldPath, _ issues: inout Issues) {
        DriverNames.check(device[text: "driver"], at: path["driver"], &issues)
        validatePoolName(device[text: "pool"], at: path["pool"], &issues)
        issues.invalid(path["device"], .string(device[text: "device"]), Names.label(device[text: "device"]))
        if let id = device["shareID"]?.string { issues.invalid(path["shareID"], .string(id), uuidProblems(id)) }
    }

    private static func uuidProblems(_ text: String) -> [String] {
        // A UUID may be written without dashes, with dashes, in braces, or as a URN.
        let length: Int = text.utf8.count
        guard [32, 36, 38, 45].contains(length) else { return ["error validating uid: invalid UUID length: \(length)"] }
        let lowercase: String = text.lowercased()
        var bytes: ArraySlice<UInt8> = ArraySlice(lowercase.utf8)
        if length == 38 && text.hasPrefix("{") && text.hasSuffix("}") { bytes = bytes.dropFirst().dropLast() }
        if length == 45 && lowercase.hasPrefix("urn:uuid:") { bytes = bytes.dropFirst(9) }
        let groups: [ArraySlice<UInt8>] = bytes.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        let expected: [Int] = length == 32 ? [32] : [8, 4, 4, 4, 12]
        guard groups.map(\.count) == expected, groups.joined().allSatisfy({ "0123456789abcdef".utf8.contains($0) })
        else { return ["error validating uid: invalid UUID format"] }
        if length == 36 && text == lowercase { return [] }
        return [
            "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase "
                + "hexadecimal characters"
        ]
    }

    static func validatePoolName(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        if name.utf8.count > poolBytesMax { issues.tooLong(path, bytesMax: poolBytesMax) }
        for part in name.split(byte: "/", omittingEmptySubsequences: false).map(String.init) {
            issues.invalid(path, .string(part), Names.dnsSubdomain(part))
        }
    }
}
