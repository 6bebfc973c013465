// Validation of a ResourceClaim's spec: device requests, the constraints between them, and configuration.
import API
import CEL
import Objects

struct DeviceClaimValidation {
    static let requestsMax = 32
    static let constraintsMax = 32
    static let configurationsMax = 32
    static let selectorsMax = 32
    static let alternativesMax = 8
    static let expressionBytesMax = 10 * 1024
    static let parameterBytesMax = 10 * 1024

    /// The names of requests, and `request/alternative`.
    private let names: Set<String>

    init(_ spec: JSON) {
        var names = Set<String>()
        for request in spec["devices"]?[list: "requests"] ?? [] {
            let name = request[text: "name"]
            names.insert(name)
            for alternative in request[list: "firstAvailable"] { names.insert("\(name)/\(alternative[text: "name"])") }
        }
        self.names = names
    }

    static func spec(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        DeviceClaimValidation(spec).check(spec["devices"] ?? [:], at: path["devices"], &issues)
    }

    private func check(_ devices: JSON, at path: FieldPath, _ issues: inout Issues) {
        let requests = devices[list: "requests"]
        Self.each(requests, at: path["requests"], max: Self.requestsMax, &issues) { request, here, issues in
            self.request(request, at: here, &issues)
        }
        Self.unique(requests.map { $0[text: "name"] }, at: path["requests"], &issues)
        let constraints = devices[list: "constraints"]
        Self.each(constraints, at: path["constraints"], max: Self.constraintsMax, &issues) { one, here, issues in
            self.constraint(one, at: here, &issues)
        }
        let configurations = devices[list: "config"]
        Self.each(configurations, at: path["config"], max: Self.configurationsMax, &issues) { one, here, issues in
            references(one[list: "requests"], at: here["requests"], &issues)
            Self.configuration(one, at: here, &issues)
        }
    }

    private func request(_ request: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = request[text: "name"]
        issues.invalid(path["name"], .string(name), Names.label(name))
        let text = "exactly one of `exactly` or `firstAvailable` is required"
        let alternatives = request[list: "firstAvailable"]
        switch (request.has("exactly"), !alternatives.isEmpty) {
        case (false, false): issues.required(path, text)
        case (true, true): issues.invalid(path, nil, text + ", but multiple fields are set")
        case (true, false): device(request["exactly"] ?? [:], at: path["exactly"], &issues)
        case (false, true):
            let here = path["firstAvailable"]
            Self.each(alternatives, at: here, max: Self.alternativesMax, &issues) { one, here, issues in
                let name = one[text: "name"]
                issues.invalid(here["name"], .string(name), Names.label(name))
                device(one, at: here, &issues)
            }
            Self.unique(alternatives.map { $0[text: "name"] }, at: here, &issues)
        }
    }

    private func device(_ request: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = request[text: "deviceClassName"]
        if name.isEmpty {
            issues.required(path["deviceClassName"])
        } else {
            issues.invalid(path["deviceClassName"], .string(name), Names.dnsSubdomain(name))
        }
        Self.selectors(request[list: "selectors"], at: path["selectors"], &issues)
        let count = request["count"]?.int ?? 0
        switch request[text: "allocationMode"] {
        case "All":
            if count != 0 {
                let text = "must not be specified when allocationMode is 'All'"
                issues.invalid(path["count"], .int(count), text)
            }
        case "ExactCount":
            if count <= 0 { issues.invalid(path["count"], .int(count), "must be greater than zero") }
        case let other: issues.unsupported(path["allocationMode"], .string(other), ["All", "ExactCount"])
        }
        for (i, toleration) in request[list: "tolerations"].enumerated() {
            Self.toleration(toleration, at: path["tolerations"][i], &issues)
        }
    }

    private func constraint(_ constraint: JSON, at path: FieldPath, _ issues: inout Issues) {
        references(constraint[list: "requests"], at: path["requests"], &issues)
        let given = ["matchAttribute", "distinctAttribute"].filter(constraint.has)
        guard let member = given.first else {
            let text = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required"
            return issues.required(path, text)
        }
        DeviceNames.attribute(constraint[text: member], isFull: true, at: path[member], &issues)
    }

    private func references(_ values: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (i, value) in values.enumerated() where !names.contains(value.string ?? "") {
            let text =
                "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
            issues.invalid(path[i], value, text)
        }
        Self.unique(values.map { $0.string ?? "" }, at: path, &issues)
    }
}

// Checks that are shared with the validation of DeviceClasses and ResourceSlices.
extension DeviceClaimValidation {
    static func each(
        _ values: [JSON], at path: FieldPath, max: Int, _ issues: inout Issues,
        _ body: (JSON, FieldPath, inout Issues) -> Void
    ) {
        if values.count > max { return issues.tooMany(path, count: values.count, max: max) }
        for (i, value) in values.enumerated() { body(value, path[i], &issues) }
    }

    static func unique(_ values: [String], at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        for (i, value) in values.enumerated() where !seen.insert(value).inserted {
            issues.duplicate(path[i], .string(value))
        }
    }

    static func selectors(_ selectors: [JSON], at path: FieldPath, _ issues: inout Issues) {
        each(selectors, at: path, max: selectorsMax, &issues) { selector, here, issues in
            guard let expression = selector["cel", "expression"]?.string else { return issues.required(here["cel"]) }
            let place = here["cel"]["expression"]
            if expression.isEmpty { issues.required(place) }
            if expression.utf8.count > expressionBytesMax {
                return issues.tooLong(place, bytesMax: expressionBytesMax)
            }
            guard !expression.isEmpty else { return }
            do throws(CELDeviceSelector.Flaw) {
                if try CELDeviceSelector(expression).isTooComplex {
                    issues.forbidden(place, "too complex, exceeds cost limit")
                }
            } catch { issues.invalid(place, .string(expression), error.message) }
        }
    }

    static func configuration(_ one: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let opaque = one["opaque"], !opaque.isNull else { return issues.required(path["opaque"]) }
        DriverNames.check(opaque[text: "driver"], at: path["opaque"]["driver"], &issues)
        let here = path["opaque"]["parameters"]
        switch opaque["parameters"] {
        case nil, .null?: issues.required(here)
        case .object?:
            let bytes = opaque["parameters"]?.text.utf8.count ?? 0
            if bytes > parameterBytesMax { issues.tooLong(here, bytesMax: parameterBytesMax) }
        default: issues.invalid(here, "<value omitted>", "must be a valid JSON object")
        }
    }

    private static func toleration(_ toleration: JSON, at path: FieldPath, _ issues: inout Issues) {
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
    static let effects = ["NoExecute", "NoSchedule", "None"]
    static let idBytesMax = 32
    static let poolBytesMax = 253

    /// Checks an attribute's name, `name` or `domain/name`. With `isFull` the domain is required.
    static func attribute(_ text: String, isFull: Bool = false, at path: FieldPath, _ issues: inout Issues) {
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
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
        let isIdentifier =
            name.utf8.first.map { !Names.isDigit($0) } ?? false
            && name.utf8.allSatisfy {
                Names.isDigit($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 95
            }
        if !isIdentifier && !(name.isEmpty && parts.count == 2) {
            issues.invalid(
                path, .string(name),
                "a valid C identifier must start with alphabetic character or '_', followed by a string of "
                    + "alphanumeric characters or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName', regex used for "
                    + "validation is '[A-Za-z_][A-Za-z0-9_]*')")
        }
        if isFull && parts.count < 2 {
            let text = "a fully qualified name must be a domain and a name separated by a slash"
            issues.invalid(path, .string(name), text)
        }
    }

    static func pool(_ name: String, at path: FieldPath, _ issues: inout Issues) {
        if name.isEmpty { return issues.required(path) }
        if name.utf8.count > poolBytesMax { issues.tooLong(path, bytesMax: poolBytesMax) }
        for part in name.split(separator: "/", omittingEmptySubsequences: false).map(String.init) {
            issues.invalid(path, .string(part), Names.dnsSubdomain(part))
        }
    }
}
