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
            Self.type(type, at: path["type"], &issues)
            if !types.insert(type).inserted { issues.duplicate(path["type"], .string(type)) }
            names(limit, type, at: path, &issues)
            let lists = ["min", "max", "default", "defaultRequest"].compactMap { limit[$0]?.object?.keys }
            let ratios = limit["maxLimitRequestRatio"]?.object?.keys ?? []
            for name in Set(lists.joined() + ratios).sorted() { amounts(limit, name, at: path, &issues) }
        }
    }

    private static func type(_ type: String, at path: FieldPath, _ issues: inout Issues) {
        let problems = Names.qualifiedName(type)
        issues.invalid(path, .string(type), problems)
        let isKnown = ["Pod", "Container", "PersistentVolumeClaim"].contains(type) || type.contains("/")
        if problems.isEmpty && !isKnown {
            issues.invalid(path, .string(type), "must be a standard limit type or fully qualified")
        }
    }

    private func names(_ limit: JSON, _ type: String, at path: FieldPath, _ issues: inout Issues) {
        for list in ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"] {
            let members = limit[list]?.sortedMembers ?? []
            if type == "Pod" && list.hasPrefix("default") {
                if !members.isEmpty { issues.forbidden(path[list], "may not be specified when `type` is 'Pod'") }
                continue
            }
            for member in members {
                ResourceValidation.limitName(member.key, of: type, at: path[list].key(member.key), &issues)
            }
        }
        if type == "PersistentVolumeClaim", limit["min", "storage"] == nil, limit["max", "storage"] == nil {
            let text = "either minimum or maximum storage value is required, but neither was provided"
            issues.required(path["limits"], text)
        }
    }

    /// Checks that the amounts of one resource do not contradict each other.
    private func amounts(_ limit: JSON, _ name: String, at path: FieldPath, _ issues: inout Issues) {
        let least = Quantity(limit["min", name])
        let most = Quantity(limit["max", name])
        let isPod = limit["type"] == "Pod"
        let usual = isPod ? nil : Quantity(limit["default", name])
        let request = isPod ? nil : Quantity(limit["defaultRequest", name])
        func order(
            _ low: Quantity?, _ lowName: String, _ high: Quantity?, _ highName: String, _ list: String,
            shown: Quantity?
        ) {
            guard let low, let high, low > high, let shown else { return }
            let text = "\(lowName) value \(low.text) is greater than \(highName) value \(high.text)"
            issues.invalid(path[list].key(name), .string(shown.text), text)
        }
        order(least, "min", most, "max", "min", shown: least)
        order(least, "min", request, "default request", "defaultRequest", shown: request)
        order(request, "default request", most, "max", "defaultRequest", shown: request)
        order(request, "default request", usual, "default limit", "defaultRequest", shown: request)
        order(least, "min", usual, "default", "default", shown: least)
        order(usual, "default", most, "max", "default", shown: most)
        ratio(Quantity(limit["maxLimitRequestRatio", name]), least, most, at: path, name, &issues)
        if !ResourceValidation.isOvercommitable(name), let usual, let request, usual != request {
            issues.invalid(
                path["defaultRequest"].key(name), .string(request.text),
                "default value \(usual.text) must equal to defaultRequest value \(request.text) in \(name)")
        }
    }

    private func ratio(
        _ ratio: Quantity?, _ least: Quantity?, _ most: Quantity?, at path: FieldPath, _ name: String,
        _ issues: inout Issues
    ) {
        guard let ratio else { return }
        let here = path["maxLimitRequestRatio"].key(name)
        if ratio < Quantity(1) {
            issues.invalid(here, .string(ratio.text), "ratio \(ratio.text) is less than 1")
        }
        guard let least, let most, !least.isZero else { return }
        let bound = most.double / least.double
        if ratio.double > bound {
            let text = "ratio \(ratio.text) is greater than max/min = \(Self.decimal(bound))"
            issues.invalid(here, .string(ratio.text), text)
        }
    }

    /// Formats a number with six decimal places, as Kubernetes prints it.
    package static func decimal(_ value: Double) -> String {
        let millionths = Int64((min(abs(value), 1e12) * 1e6).rounded())
        let rest = String(millionths % 1_000_000)
        let whole = "\(value < 0 ? "-" : "")\(millionths / 1_000_000)."
        return whole + String(repeating: "0", count: 6 - rest.count) + rest
    }
}
