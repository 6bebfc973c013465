// Validation of a Job's pod failure policy, success policy and pod replacement policy.
import API
import Objects

struct JobPolicyValidation {
    private static let rulesMax = 20
    private static let valuesMax = 255
    private static let indexesBytesMax = 64 * 1024
    let spec: JSON
    let path: FieldPath

    func replacement(_ issues: inout Issues) {
        guard spec.has("podReplacementPolicy") else { return }
        let allowed = spec.has("podFailurePolicy") ? ["Failed"] : ["Failed", "TerminatingOrFailed"]
        issues.oneOf(path["podReplacementPolicy"], spec["podReplacementPolicy"], allowed)
    }

    func failure(_ issues: inout Issues) {
        let rules = spec["podFailurePolicy"]?[list: "rules"] ?? []
        let place = path["podFailurePolicy"]["rules"]
        if rules.count > Self.rulesMax { issues.tooMany(place, count: rules.count, max: Self.rulesMax) }
        let template = spec["template", "spec"] ?? [:]
        let names = Set((template[list: "containers"] + template[list: "initContainers"]).map { $0[text: "name"] })
        for (i, rule) in rules.enumerated() { failureRule(rule, names, at: place[i], &issues) }
    }

    private func failureRule(_ rule: JSON, _ names: Set<String>, at place: FieldPath, _ issues: inout Issues) {
        let actions = ["Count", "FailIndex", "FailJob", "Ignore"]
        needValue(rule, "action", actions, at: place, &issues)
        if rule["action"] == "FailIndex" && !spec.has("backoffLimitPerIndex") {
            issues.invalid(place["action"], rule["action"], "requires the backoffLimitPerIndex to be set")
        }
        let codes = rule["onExitCodes"]
        let conditions = rule[list: "onPodConditions"]
        if let codes, !codes.isNull { exitCodes(codes, names, at: place["onExitCodes"], &issues) }
        self.conditions(conditions, at: place["onPodConditions"], &issues)
        let hasCodes = rule.has("onExitCodes")
        if hasCodes && !conditions.isEmpty {
            issues.invalidWhole(place, "specifying both OnExitCodes and OnPodConditions is not supported")
        }
        if !hasCodes && conditions.isEmpty {
            issues.invalidWhole(place, "specifying one of OnExitCodes and OnPodConditions is required")
        }
    }

    private func conditions(_ patterns: [JSON], at place: FieldPath, _ issues: inout Issues) {
        if patterns.count > Self.rulesMax { issues.tooMany(place, count: patterns.count, max: Self.rulesMax) }
        for (i, pattern) in patterns.enumerated() {
            issues.invalid(place[i]["type"], pattern["type"] ?? "", Names.qualifiedName(pattern[text: "type"]))
            needValue(pattern, "status", ["False", "True", "Unknown"], at: place[i], &issues)
        }
    }

    private func exitCodes(_ codes: JSON, _ names: Set<String>, at place: FieldPath, _ issues: inout Issues) {
        needValue(codes, "operator", ["In", "NotIn"], at: place, &issues)
        if codes.has("containerName"), !names.contains(codes[text: "containerName"]) {
            let text = "must be one of the container or initContainer names in the pod template"
            issues.invalid(place["containerName"], codes["containerName"], text)
        }
        let values = codes[list: "values"]
        let list = place["values"]
        if values.isEmpty { issues.invalid(list, codes["values"] ?? .null, "at least one value is required") }
        if values.count > Self.valuesMax { issues.tooMany(list, count: values.count, max: Self.valuesMax) }
        var seen = Set<JSON>()
        for (i, value) in values.enumerated() {
            if codes["operator"] == "In" && value == 0 {
                issues.invalid(list[i], value, "must not be 0 for the In operator")
            }
            if !seen.insert(value).inserted { issues.duplicate(list[i], value) }
        }
        let numbers = values.compactMap(\.int)
        if numbers != numbers.sorted() { issues.invalid(list, codes["values"], "must be ordered") }
    }

    private func needValue(
        _ object: JSON, _ member: String, _ allowed: [String], at place: FieldPath, _ issues: inout Issues
    ) {
        if object[text: member].isEmpty {
            let list = allowed.map(Go.quote).joined(separator: " ")
            issues.required(place[member], "valid values: [\(list)]")
        } else {
            issues.oneOf(place[member], object[member], allowed)
        }
    }

    func success(_ issues: inout Issues) {
        let place = path["successPolicy"]
        guard spec["completionMode"] == "Indexed" else {
            return issues.invalid(place, spec["successPolicy"], "requires indexed completion mode")
        }
        let rules = spec["successPolicy"]?[list: "rules"] ?? []
        if rules.isEmpty {
            let text = "at least one rules must be specified when the successPolicy is specified"
            issues.required(place["rules"], text)
        }
        if rules.count > Self.rulesMax { issues.tooMany(place["rules"], count: rules.count, max: Self.rulesMax) }
        for (i, rule) in rules.enumerated() { successRule(rule, at: place["rules"][i], &issues) }
    }

    private func successRule(_ rule: JSON, at place: FieldPath, _ issues: inout Issues) {
        let completions = spec["completions"]?.int ?? 0
        if !rule.has("succeededCount") && !rule.has("succeededIndexes") {
            issues.required(place, "at least one of succeededCount or succeededIndexes must be specified")
        }
        var total: Int64?
        if rule.has("succeededIndexes") {
            let text = rule[text: "succeededIndexes"]
            let list = place["succeededIndexes"]
            if text.utf8.count > Self.indexesBytesMax { issues.tooLong(list, bytesMax: Self.indexesBytesMax) }
            switch JobIndexText.count(text, below: completions) {
            case .success(let count): total = count
            case .failure(let error):
                total = 0
                issues.invalid(list, .string(text), "error parsing succeededIndexes: \(error.message)")
            }
        }
        guard let count = rule["succeededCount"]?.int else { return }
        let number = place["succeededCount"]
        issues.nonNegative(number, .int(count))
        if count > completions {
            let text = "must be less than or equal to \(completions) (the number of specified completions)"
            issues.invalid(number, .int(count), text)
        }
        if let total, count > total {
            let what = "(the number of indexes in the specified succeededIndexes field)"
            issues.invalid(number, .int(count), "must be less than or equal to \(total) \(what)")
        }
    }
}

/// Lists of indexes as clients write them: `1,3-5`.
enum JobIndexText {
    struct Problem: Error { var message: String }

    /// The number of indexes in a text such as `1,3-5`, or its error.
    static func count(_ text: String, below completions: Int64) -> Result<Int64, Problem> {
        var total: Int64 = 0
        var last: Int64?
        if text.isEmpty { return .success(0) }
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            switch range(part, below: completions) {
            case .failure(let problem): return .failure(problem)
            case .success(let range):
                if let last, last >= range.lowerBound {
                    let text = "non-increasing order, previous: \(last), current: \(range.lowerBound)"
                    return .failure(Problem(message: text))
                }
                total += range.upperBound - range.lowerBound + 1
                last = range.upperBound
            }
        }
        return .success(total)
    }

    private static func range(_ part: Substring, below most: Int64) -> Result<ClosedRange<Int64>, Problem> {
        func refuse(_ message: String) -> Result<ClosedRange<Int64>, Problem> { .failure(Problem(message: message)) }
        let ends = part.split(separator: "-", omittingEmptySubsequences: false).map(String.init)
        if ends.count > 2 {
            let rule = "an index interval can have at most two parts separated by '-'"
            return refuse("the fragment \(Go.quote(String(part))) violates the requirement that \(rule)")
        }
        var numbers: [Int64] = []
        for end in ends {
            guard let number = Int64(end) else {
                return refuse("cannot convert string to integer for index: \(Go.quote(end))")
            }
            if number >= most { return refuse("too large index: \(Go.quote(end))") }
            numbers.append(number)
        }
        guard let first = numbers.first, let last = numbers.last else { return refuse("no index") }
        if numbers.count == 2 && first >= last {
            return refuse("non-increasing order, previous: \(first), current: \(last)")
        }
        return .success(first...last)
    }
}

extension Issues {
    /// Reports an invalid field without its value, which is too large to show.
    mutating func invalidWhole(_ path: FieldPath, _ detail: String) {
        add([
            FieldError(reason: "FieldValueInvalid", message: "Invalid value: \(detail)", field: path.text)
        ])
    }
}
