// Validation of PriorityLevelConfigurations, which set a priority level's share of the seats and how its requests
// queue.
import API
import Objects

struct PriorityLevelKind: StoredKind {
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    static let queuesMax: Int64 = 10_000_000
    /// The bits of a flow's hash that are available for choosing its queues.
    static let hashBitsMax = 60
    /// Kubernetes reserves this annotation for conversions from an old version.
    private static let reservedAnnotation: String = "flowcontrol.k8s.io/v1beta3-preserve-zero-concurrency-shares"

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if subresource == "status" { write.object["metadata", "generateName"] = old["metadata", "generateName"] }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let path: FieldPath = "spec"
        if object.annotations[Self.reservedAnnotation] != nil {
            issues.forbidden("metadata.annotations", "annotation '\(Self.reservedAnnotation)' is forbidden")
        }
        let type = spec[text: "type"]
        if (object.name == "exempt") != (type == "Exempt") {
            issues.invalid(path["type"], .string(type), "must be 'Exempt' if and only if `name` is 'exempt'")
        }
        switch type {
        case "Exempt":
            if spec.has("limited") { issues.forbidden(path["limited"], "must be nil if the type is not Limited") }
            validateShares(spec["exempt"] ?? [:], at: path["exempt"], &issues)
        case "Limited":
            if spec.has("exempt") { issues.forbidden(path["exempt"], "must be nil if the type is Limited") }
            if let limited = spec["limited"], !limited.isNull {
                validateLimited(limited, at: path["limited"], &issues)
            } else {
                issues.required(path["limited"], "must not be empty when type is Limited")
            }
        default: issues.unsupported(path["type"], .string(type), ["Exempt", "Limited"])
        }
        FlowDefaults.validateMandatorySpec(object, &issues)
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return issues.addNewFaults(of: new, since: old, check) }
        FlowConditions.check(new, &issues)
    }

    private func validateShares(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        if let count = value["nominalConcurrencyShares"]?.int, count < 0 {
            issues.invalid(path["nominalConcurrencyShares"], .int(count), "must be a non-negative integer")
        }
        if let percent = value["lendablePercent"]?.int, !(0...100).contains(percent) {
            issues.invalid(path["lendablePercent"], .int(percent), "must be between 0 and 100, inclusive")
        }
    }

    private func validateLimited(_ limited: JSON, at path: FieldPath, _ issues: inout Issues) {
        let response = limited["limitResponse"] ?? [:]
        let limitResponsePath = path["limitResponse"]
        let queuing = response.has("queuing") ? response["queuing"] : nil
        // The two messages say "Limited" where they mean "Queue", as Kubernetes' do.
        switch response[text: "type"] {
        case "Reject":
            if queuing != nil {
                issues.forbidden(
                    limitResponsePath["queuing"], "must be nil if limited.limitResponse.type is not Limited")
            }
        case "Queue":
            if let queuing {
                validateQueuing(queuing, at: limitResponsePath["queuing"], &issues)
            } else {
                issues.required(
                    limitResponsePath["queuing"], "must not be empty if limited.limitResponse.type is Limited")
            }
        case let other: issues.unsupported(limitResponsePath["type"], .string(other), ["Queue", "Reject"])
        }
        validateShares(limited, at: path, &issues)
        if let percent = limited["borrowingLimitPercent"]?.int, percent < 0 {
            let detail = "if specified, must be a non-negative integer"
            issues.invalid(path["borrowingLimitPercent"], .int(percent), detail)
        }
    }

    private func validateQueuing(_ value: JSON, at path: FieldPath, _ issues: inout Issues) {
        let length = value["queueLengthLimit"]?.int ?? 0
        let queues = value["queues"]?.int ?? 0
        let handSize = value["handSize"]?.int ?? 0
        if length <= 0 { issues.invalid(path["queueLengthLimit"], .int(length), "must be positive") }
        if queues <= 0 { issues.invalid(path["queues"], .int(queues), "must be positive") }
        if queues > Self.queuesMax {
            issues.invalid(path["queues"], .int(queues), "must not be greater than \(Self.queuesMax)")
        }
        if handSize <= 0 {
            issues.invalid(path["handSize"], .int(handSize), "must be positive")
        } else if handSize > queues {
            issues.invalid(path["handSize"], .int(handSize), "should not be greater than queues (\(queues))")
        } else if Self.log2(Double(queues)) * Double(handSize) > Double(Self.hashBitsMax) {
            issues.invalid(
                path["handSize"], .int(handSize),
                "required entropy bits of deckSize \(queues) and handSize \(handSize) should not be greater than "
                    + "\(Self.hashBitsMax)")
        }
    }

    /// The binary logarithm, accurate to nine digits.
    private static func log2(_ value: Double) -> Double {
        var mantissa = value.significand
        var result = Double(value.exponent)
        var step = 0.5
        // Each squaring of the mantissa yields one binary digit of the fraction.
        for _ in 0..<30 {
            mantissa *= mantissa
            if mantissa >= 2 {
                mantissa /= 2
                result += step
            }
            step /= 2
        }
        return result
    }
}
