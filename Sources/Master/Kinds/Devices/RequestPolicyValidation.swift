// Validation of a capacity's `requestPolicy`, which limits the amounts that a claim can take from a shared device to a
// list of values or to a range.
import API
import Objects

enum RequestPolicyValidation {
    private static let valuesMax: Int = 10

    /// `capacity` is one entry of a device's `capacity`, and `path` that of its policy.
    static func check(_ capacity: JSON, at path: FieldPath, _ issues: inout Issues) {
        let policy: JSON = capacity["requestPolicy"] ?? [:]
        let values: [Quantity] = policy[list: "validValues"].map { (value: JSON) in Quantity(value) ?? .zero }
        if !values.isEmpty && policy.has("validRange") {
            let detail: String = #"cannot specify "validValues" and "validRange" at the same time"#
            return issues.forbidden(path, "exactly one policy can be specified, \(detail)")
        }
        guard !values.isEmpty || policy.has("validRange") else { return }
        let field: String = values.isEmpty ? "validRange" : "validValues"
        guard let standard = Quantity(policy["default"]) else {
            return issues.required(path["default"], "required when \(field) is defined")
        }
        let total: Quantity = Quantity(capacity["value"]) ?? .zero
        if values.isEmpty {
            validateRange(policy[field] ?? [:], default: standard, total: total, at: path[field], &issues)
        } else {
            validateValues(values, default: standard, total: total, at: path[field], &issues)
        }
    }

    private static func validateValues(
        _ values: [Quantity], default standard: Quantity, total: Quantity, at path: FieldPath, _ issues: inout Issues
    ) {
        for index in values.indices.dropFirst() where values[index] < values[index - 1] {
            issues.invalid(path[index], .string(values[index].text), "values must be sorted in ascending order")
        }
        if values.count > valuesMax { issues.tooMany(path, count: values.count, max: valuesMax) }
        for (index, value) in values.enumerated() where value > total {
            issues.invalid(path[index], .string(value.text), "option is larger than capacity value: \(total.text)")
        }
        DeviceClaimValidation.validateUnique(values.map { String($0.value) }, at: path, &issues)
        if !values.contains(standard) {
            issues.invalid(path, .string(standard.text), "default value is not valid according to the requestPolicy")
        }
    }

    private static func validateRange(
        _ range: JSON, default standard: Quantity, total: Quantity, at path: FieldPath, _ issues: inout Issues
    ) {
        guard let least = Quantity(range["min"]) else {
            return issues.required(path["min"], "required when validRange is defined")
        }
        func refuse(_ field: String, _ value: Quantity, _ detail: String) {
            issues.invalid(path[field], .string(value.text), detail)
        }
        let tooLarge: String = "is larger than capacity value: \(total.text)"
        if least > total { refuse("min", least, "min \(tooLarge)") }
        if standard < least { refuse("min", standard, "default is less than min: \(least.text)") }
        var onSteps: [Quantity] = [standard]
        if let most = Quantity(range["max"]) {
            if least > most { refuse("max", least, "min is larger than max: \(most.text)") }
            if most > total { refuse("max", most, "max \(tooLarge)") }
            if standard > most { refuse("max", standard, "default is more than max: \(most.text)") }
            onSteps.append(most)
        }
        guard let step = Quantity(range["step"]) else { return }
        guard step.value != 0 else { return refuse("step", step, "must be greater than zero") }
        let second: Quantity = least + step
        if second > total { refuse("step", step, "one step \(second.text) \(tooLarge)") }
        for value in onSteps {
            let distance: Int128 = Int128(value.value) - Int128(least.value)
            if distance % Int128(step.value) == 0 { continue }
            refuse("step", value, "value is not a multiple of a given step (\(step.text)) from (\(least.text))")
        }
    }
}
