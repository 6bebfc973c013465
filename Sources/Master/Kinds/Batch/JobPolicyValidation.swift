// Validation of a Job's pod failure policy, success policy and pod replacement policy.
import API
import Objects

struct JobPolicyValidation {
    private static let rulesMax = 20
    private static let valuesMax = 255
    private static let indexesBytesMax = 64 * 1024
    /// The Job's spec, whose field path is `path`.
    let spec: JSON
    let path: FieldPath

    func validateReplacementPolicy(_ issues: inout Issues) {
        guard spec.has("podReplacementPolicy") else { return }
        let allowed = spec.has("podFailurePolicy") ? ["Failed"] : ["Failed", "TerminatingOrFailed"]
        issues.oneOf(path["podReplacementPolicy"], spec["podReplacementPolicy"], allowed)
    }

    func validateFailurePolicy(_ issues: inout Issues) {
        let rules = spec["podFailurePolicy"]?[list: "rules"] ?? []
        let rulesPath = path["podFailurePolicy"]["rules"]
        if rules.count > Self.rulesMax { issues.tooMany(rulesPath, count: rules.count, max: Self.rulesMax) }
        let template = spec["template", "spec"] ?? [:]
        let containerNames = Set(
            (template[list: "containers"] + template[list: "initContainers"]).map { $0[text: "name"] })
        for (i, rule) in rules.enumerated() { validateFailureRule(rule, containerNames, at: rulesPath[i], &issues) }
    }

    private func validateFailureRule(
        _ rule: JSON, _ containerNames: Set<String>, at rulePath: FieldPath, _ issues: inout Issues
    ) {
        let actions = ["Count", "FailIndex", "FailJob", "Ignore"]
        requireOneOf(rule, "action", actions, at: rulePath, &issues)
        if rule["action"] == "FailIndex" && !spec.has("backoffLimitPerIndex") {
            issues.invalid(rulePath["action"], rule["action"], "requires the backoffLimitPerIndex to be set")
        }
        let codes = rule["onExitCodes"]
        let conditions = rule[list: "onPodConditions"]
        if let codes, !codes.isNull { validateOnExitCodes(codes, containerNames, at: rulePath["onExitCodes"], &issues) }
        validateOnPodConditions(conditions, at: rulePath["onPodConditions"], &issues)
        let hasCodes = rule.has("onExitCodes")
        if hasCodes && !conditions.isEmpty {
            issues.invalidWithoutValue(rulePath, "specifying both OnExitCodes and OnPodConditions is not supported")
        }
        if !hasCodes && conditions.isEmpty {
            issues.invalidWithoutValue(rulePath, "specifying one of OnExitCodes and OnPodConditions is required")
        }
    }

    private func validateOnPodConditions(_ patterns: [JSON], at patternsPath: FieldPath, _ issues: inout Issues) {
        if patterns.count > Self.rulesMax { issues.tooMany(patternsPath, count: patterns.count, max: Self.rulesMax) }
        for (i, pattern) in patterns.enumerated() {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(patternsPath[i]["type"], pattern["type"] ?? "", Names.qualifiedName(pattern[text: "type"]))
            requireOneOf(pattern, "status", ["False", "True", "Unknown"], at: patternsPath[i], &issues)
        }
    }

    private func validateOnExitCodes(
        _ codes: JSON, _ containerNames: Set<String>, at codesPath: FieldPath, _ issues: inout Issues
    ) {
        requireOneOf(codes, "operator", ["In", "NotIn"], at: codesPath, &issues)
        if codes.has("containerName"), !containerNames.contains(codes[text: "containerName"]) {
            let detail = "must be one of the container or initContainer names in the pod template"
            issues.invalid(codesPath["containerName"], codes["containerName"], detail)
        }
        let values = codes[list: "values"]
        let valuesPath = codesPath["values"]
        if values.isEmpty { issues.invalid(valuesPath, codes["values"] ?? .null, "at least one value is required") }
        if values.count > Self.valuesMax { issues.tooMany(valuesPath, count: values.count, max: Self.valuesMax) }
        var seen = Set<JSON>()
        for (i, value) in values.enumerated() {
            if codes["operator"] == "In" && value == 0 {
                issues.invalid(valuesPath[i], value, "must not be 0 for the In operator")
            }
            if !seen.insert(value).inserted { issues.duplicate(valuesPath[i], value) }
        }
        let numbers = values.compactMap(\.int)
        if numbers != numbers.sorted() { issues.invalid(valuesPath, codes["values"], "must be ordered") }
    }

    /// Unlike `Issues.requireOneOf`, this lists the allowed values when the field is missing.
    private func requireOneOf(
        _ object: JSON, _ field: String, _ allowed: [String], at objectPath: FieldPath, _ issues: inout Issues
    ) {
        if object[text: field].isEmpty {
            let quotedValues = allowed.map(Go.quote).joined(separator: " ")
            issues.required(objectPath[field], "valid values: [\(quotedValues)]")
        } else {
            issues.oneOf(objectPath[field], object[field], allowed)
        }
    }

    func validateSuccessPolicy(_ issues: inout Issues) {
        let policyPath = path["successPolicy"]
        guard spec["completionMode"] == "Indexed" else {
            return issues.invalid(policyPath, spec["successPolicy"], "requires indexed completion mode")
        }
        let rules = spec["successPolicy"]?[list: "rules"] ?? []
        if rules.isEmpty {
            let detail = "at least one rules must be specified when the successPolicy is specified"
            issues.required(policyPath["rules"], detail)
        }
        if rules.count > Self.rulesMax { issues.tooMany(policyPath["rules"], count: rules.count, max: Self.rulesMax) }
        for (i, rule) in rules.enumerated() { validateSuccessRule(rule, at: policyPath["rules"][i], &issues) }
    }

    private func validateSuccessRule(_ rule: JSON, at rulePath: FieldPath, _ issues: inout Issues) {
        let completions = spec["completions"]?.int ?? 0
        if !rule.has("succeededCount") && !rule.has("succeededIndexes") {
            issues.required(rulePath, "at least one of succeededCount or succeededIndexes must be specified")
        }
        var indexCount: Int64?
        if rule.has("succeededIndexes") {
            let text = rule[text: "succeededIndexes"]
            let indexesPath = rulePath["succeededIndexes"]
            if text.utf8.count > Self.indexesBytesMax { issues.tooLong(indexesPath, bytesMax: Self.indexesBytesMax) }
            switch JobIndexText.count(text, below: completions) {
            case .success(let count): indexCount = count
            case .failure(let error):
                indexCount = 0
                issues.invalid(indexesPath, .string(text), "error parsing succeededIndexes: \(error.message)")
            }
        }
        guard let count = rule["succeededCount"]?.int else { return }
        let countPath = rulePath["succeededCount"]
        issues.nonNegative(countPath, .int(count))
        if count > completions {
            let detail = "must be less than or equal to \(completions) (the number of specified completions)"
            issues.invalid(countPath, .int(count), detail)
        }
        if let indexCount, count > indexCount {
            let explanation = "(the number of indexes in the specified succeededIndexes field)"
            issues.invalid(countPath, .int(count), "must be less than or equal to \(indexCount) \(explanation)")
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
                    let detail = "non-increasing order, previous: \(last), current: \(range.lowerBound)"
                    return .failure(Problem(message: detail))
                }
                total += range.upperBound - range.lowerBound + 1
                last = range.upperBound
            }
        }
        return .success(total)
    }

    /// Parses one element of the list: `1` or `3-5`.
    private static func range(_ part: Substring, below completions: Int64) -> Result<ClosedRange<Int64>, Problem> {
        func parseError(_ message: String) -> Result<ClosedRange<Int64>, Problem> {
            .failure(Problem(message: message))
        }
        let bounds = part.split(separator: "-", omittingEmptySubsequences: false).map(String.init)
        if bounds.count > 2 {
            let rule = "an index interval can have at most two parts separated by '-'"
            return parseError("the fragment \(Go.quote(String(part))) violates the requirement that \(rule)")
        }
        var numbers: [Int64] = []
        for bound in bounds {
            guard let number = Int64(bound) else {
                return parseError("cannot convert string to integer for index: \(Go.quote(bound))")
            }
            if number >= completions { return parseError("too large index: \(Go.quote(bound))") }
            numbers.append(number)
        }
        guard let first = numbers.first, let last = numbers.last else { return parseError("no index") }
        if numbers.count == 2 && first >= last {
            return parseError("non-increasing order, previous: \(first), current: \(last)")
        }
        return .success(first...last)
    }
}
