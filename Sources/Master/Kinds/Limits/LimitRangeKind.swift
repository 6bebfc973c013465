// Validation of LimitRanges, which set bounds and defaults for the resources of a namespace's pods, containers and
// claims. The admission plugin `LimitRanger` enforces them.
import API
import Objects

package struct LimitRangeKind: StoredKind {
    package init() {}
    package var createsOnUpdate: Bool { true }

    package func check(_ object: JSON, _ issues: inout Issues) {
        var types = Set<String>()
        for (i, limit) in (object["spec"]?[list: "limits"] ?? []).enumerated() {
            let path = FieldPath("spec.limits")[i]
            let type = limit[text: "type"]
            Self.validateType(type, at: path["type"], &issues)
            if !types.insert(type).inserted { issues.duplicate(path["type"], .string(type)) }
            validateResourceNames(limit, type, at: path, &issues)
            let lists = ["min", "max", "default", "defaultRequest"].compactMap { limit[$0]?.object?.keys }
            let ratios = limit["maxLimitRequestRatio"]?.object?.keys ?? []
            for name in Set(lists.joined() + ratios).sorted() { validateAmounts(limit, name, at: path, &issues) }
        }
    }

    private static func validateType(_ type: String, at path: FieldPath, _ issues: inout Issues) {
        let problems = Names.qualifiedName(type)
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path, .string(type), problems)
        let isKnown = ["Pod", "Container", "PersistentVolumeClaim"].contains(type) || type.contains("/")
        if problems.isEmpty && !isKnown {
            issues.invalid(path, .string(type), "must be a standard limit type or fully qualified")
        }
    }

    private func validateResourceNames(_ limit: JSON, _ type: String, at path: FieldPath, _ issues: inout Issues) {
        for list in ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"] {
            let members = limit[list]?.sortedMembers ?? []
            if type == "Pod" && list.hasPrefix("default") {
                if !members.isEmpty { issues.forbidden(path[list], "may not be specified when `type` is 'Pod'") }
                continue
            }
            for entry in members {
                ResourceValidation.validateLimitResourceName(
                    entry.key, of: type, at: path[list].key(entry.key), &issues)
            }
        }
        if type == "PersistentVolumeClaim", limit["min", "storage"] == nil, limit["max", "storage"] == nil {
            let detail = "either minimum or maximum storage value is required, but neither was provided"
            issues.required(path["limits"], detail)
        }
    }

    /// Checks that the amounts of one resource do not contradict each other.
    private func validateAmounts(_ limit: JSON, _ name: String, at path: FieldPath, _ issues: inout Issues) {
        let minimum = Quantity(limit["min", name])
        let maximum = Quantity(limit["max", name])
        let isPod = limit["type"] == "Pod"
        let defaultLimit = isPod ? nil : Quantity(limit["default", name])
        let defaultRequest = isPod ? nil : Quantity(limit["defaultRequest", name])
        // Reports an error under `list` if `low` exceeds `high`. `reported` is the value that the error shows.
        func requireOrdered(
            _ low: Quantity?, _ lowName: String, _ high: Quantity?, _ highName: String, _ list: String,
            reported: Quantity?
        ) {
            guard let low, let high, low > high, let reported else { return }
            let detail = "\(lowName) value \(low.text) is greater than \(highName) value \(high.text)"
            issues.invalid(path[list].key(name), .string(reported.text), detail)
        }
        requireOrdered(minimum, "min", maximum, "max", "min", reported: minimum)
        requireOrdered(minimum, "min", defaultRequest, "default request", "defaultRequest", reported: defaultRequest)
        requireOrdered(defaultRequest, "default request", maximum, "max", "defaultRequest", reported: defaultRequest)
        requireOrdered(
            defaultRequest, "default request", defaultLimit, "default limit", "defaultRequest", reported: defaultRequest
        )
        requireOrdered(minimum, "min", defaultLimit, "default", "default", reported: minimum)
        requireOrdered(defaultLimit, "default", maximum, "max", "default", reported: maximum)
        validateRatio(Quantity(limit["maxLimitRequestRatio", name]), minimum, maximum, at: path, name, &issues)
        if !ResourceValidation.allowsOvercommit(name), let defaultLimit, let defaultRequest,
            defaultLimit != defaultRequest
        {
            issues.invalid(
                path["defaultRequest"].key(name), .string(defaultRequest.text),
                "default value \(defaultLimit.text) must equal to "
                    + "defaultRequest value \(defaultRequest.text) in \(name)")
        }
    }

    /// Checks the `maxLimitRequestRatio` of the resource `name`: it must be between 1 and `maximum / minimum`.
    private func validateRatio(
        _ ratio: Quantity?, _ minimum: Quantity?, _ maximum: Quantity?, at path: FieldPath, _ name: String,
        _ issues: inout Issues
    ) {
        guard let ratio else { return }
        let ratioPath = path["maxLimitRequestRatio"].key(name)
        if ratio < Quantity(1) {
            issues.invalid(ratioPath, .string(ratio.text), "ratio \(ratio.text) is less than 1")
        }
        guard let minimum, let maximum, !minimum.isZero else { return }
        let bound = maximum.double / minimum.double
        if ratio.double > bound {
            let detail = "ratio \(ratio.text) is greater than max/min = \(Self.decimal(bound))"
            issues.invalid(ratioPath, .string(ratio.text), detail)
        }
    }

    /// Formats a number with six decimal places, as Kubernetes prints it.
    package static func decimal(_ value: Double) -> String {
        // The cap keeps the product within `Int64`.
        let millionths = Int64((min(abs(value), 1e12) * 1e6).rounded())
        let fraction = String(millionths % 1_000_000)
        let whole = "\(value < 0 ? "-" : "")\(millionths / 1_000_000)."
        return whole + String(repeating: "0", count: 6 - fraction.count) + fraction
    }
}
