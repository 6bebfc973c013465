// Parses the field and label selectors of an access review, which narrow it to some objects: "may this kubelet list the
// pods of its own node?" As in Kubernetes, an unparsable requirement is dropped, which only makes the question broader.
// No I/O.
import API
import Kinds
import Objects

struct ReviewSelectors {
    /// The field selector in the syntax of a query; empty if there is none.
    private(set) var field = ""
    private(set) var label = ""
    /// Messages about the requirements that were dropped, for the review's `evaluationError`.
    private(set) var notes: [String] = []

    /// Reads the selectors from `spec.resourceAttributes`.
    init(_ attributes: JSON) {
        let (fields, areAllFieldsValid) = Self.parseSelector(
            attributes["fieldSelector"], parse: Self.parseFields, convert: Self.fieldRequirement)
        field = FieldSelector(requirements: fields).text
        if !areAllFieldsValid { notes.append(Self.ignoredMessage("fieldSelector", isPartial: !fields.isEmpty)) }
        let (labels, areAllLabelsValid) = Self.parseSelector(
            attributes["labelSelector"], parse: Self.parseLabels, convert: Self.labelRequirement)
        label = LabelSelector(requirements: labels).text
        if !areAllLabelsValid { notes.append(Self.ignoredMessage("labelSelector", isPartial: !labels.isEmpty)) }
    }

    /// Parses a selector's `requirements` or `rawSelector`. Returns the valid requirements, and whether all were valid.
    private static func parseSelector<Requirement>(
        _ selector: JSON?, parse: (String) throws(StatusError) -> [Requirement], convert: (JSON) -> Requirement?
    ) -> ([Requirement], Bool) {
        guard let selector, !selector.isNull else { return ([], true) }
        let entries = selector[list: "requirements"]
        if entries.isEmpty {
            do { return (try parse(selector[text: "rawSelector"]), true) } catch { return ([], false) }
        }
        let valid = entries.compactMap(convert)
        return (valid, valid.count == entries.count)
    }

    private static func parseFields(_ text: String) throws(StatusError) -> [FieldSelector.Requirement] {
        try FieldSelector(text, for: nil).requirements
    }

    private static func parseLabels(_ text: String) throws(StatusError) -> [LabelSelector.Requirement] {
        try LabelSelector(text).requirements
    }

    private static func fieldRequirement(_ requirement: JSON) -> FieldSelector.Requirement? {
        let values = requirement[list: "values"].compactMap(\.string)
        guard values.count == 1, ["In", "NotIn"].contains(requirement[text: "operator"]) else { return nil }
        return FieldSelector.Requirement(
            field: requirement[text: "key"], isEqual: requirement[text: "operator"] == "In", value: values[0])
    }

    private static func labelRequirement(_ requirement: JSON) -> LabelSelector.Requirement? {
        do {
            return try LabelSelector(object: ["matchExpressions": .array([requirement])]).requirements.first
        } catch {
            return nil
        }
    }

    private static func ignoredMessage(_ member: String, isPartial: Bool) -> String {
        "spec.resourceAttributes.\(member) \(isPartial ? "partially " : "")ignored due to parse error"
    }
}

/// Validation.
extension ReviewSelectors {
    static func validate(_ attributes: JSON, _ issues: inout Issues) {
        for member in ["fieldSelector", "labelSelector"] {
            guard let selector = attributes[member], !selector.isNull else { continue }
            let path = FieldPath("spec.resourceAttributes")[member]
            let raw = selector[text: "rawSelector"]
            let requirements = selector[list: "requirements"]
            if !raw.isEmpty && !requirements.isEmpty {
                issues.invalid(
                    path["rawSelector"], .string(raw), "may not specified at the same time as requirements")
            }
            if raw.isEmpty && requirements.isEmpty {
                issues.required(
                    path["requirements"], "when \(path.text) is specified, requirements or rawSelector is required")
            }
            for (position, requirement) in requirements.enumerated() {
                validate(requirement, isLabel: member == "labelSelector", at: path["requirements"][position], &issues)
            }
        }
    }

    /// Validates one requirement. Unknown operators are accepted, because a newer client may use them.
    private static func validate(_ requirement: JSON, isLabel: Bool, at path: FieldPath, _ issues: inout Issues) {
        if isLabel {
            Selectors.checkRequirement(requirement, at: path, allowsGtLt: false, allowsUnknownOperator: true, &issues)
            return Selectors.checkValues(requirement, at: path, &issues)
        }
        if requirement[text: "key"].isEmpty { issues.required(path["key"], "must be specified") }
        Selectors.checkCount(requirement, at: path, &issues)
    }
}
