// Consumable capacity of devices that several claims share: computes how much a request consumes, after the rounding
// that the driver's policy requires. No I/O.

import API

/// One entry of a device's `capacity`, with its request policy.
struct DeviceCapacity: Sendable {
    /// The device's whole capacity.
    var value: Quantity
    /// The amount for a claim that specifies none; nil for the whole capacity.
    var defaultAmount: Quantity?
    /// The allowed amounts in ascending order; empty if the policy has no such list.
    var validValues: [Quantity]
    /// The policy's `validRange`. A policy has either this or `validValues`.
    var range: Range?

    struct Range: Sendable {
        var min: Quantity?
        var max: Quantity?
        var step: Quantity?
    }

    init(_ json: JSON) {
        value = Quantity(json["value"]) ?? .zero
        let policy = json["requestPolicy"]
        defaultAmount = Quantity(policy?["default"])
        validValues = (policy?["validValues"]?.elements ?? []).compactMap { Quantity($0) }
        range = policy?["validRange"].map {
            Range(min: Quantity($0["min"]), max: Quantity($0["max"]), step: Quantity($0["step"]))
        }
    }

    /// Parses a map from capacity names to quantities.
    static func amounts(_ json: JSON?) -> [String: Quantity] {
        let pairs = (json?.object?.members ?? []).compactMap { member in
            Quantity(member.value).map { (member.key, $0) }
        }
        return Dictionary(pairs, uniquingKeysWith: { $1 })
    }

    /// Returns the amount that a request consumes, rounded up as the request policy demands. Returns nil if the policy
    /// forbids the amount.
    func consumedAmount(by request: Quantity?) -> Quantity? {
        let amount = request.map(roundedToPolicy) ?? defaultAmount ?? value
        return amount == defaultAmount || isAllowed(amount) ? amount : nil
    }

    /// Rounds up to the next step of the range or to the next valid value. The result may exceed what the policy
    /// allows; `isAllowed` checks that.
    private func roundedToPolicy(_ request: Quantity) -> Quantity {
        if let range, let min = range.min {
            guard request >= min else { return min }
            guard let step = range.step?.value, step > 0 else { return request }
            // Compute in 128 bits, because rounding up a huge request would overflow to a negative amount.
            let excess = Int128(request.value) - Int128(min.value)
            let stepCount = (excess + Int128(step) - 1) / Int128(step)
            let roundedUp = Int128(min.value) + stepCount * Int128(step)
            return Quantity(Int64(clamping: roundedUp), format: .binary)
        }
        return validValues.first { request <= $0 } ?? request
    }

    private func isAllowed(_ amount: Quantity) -> Bool {
        guard let range else { return validValues.isEmpty || validValues.contains(amount) }
        if let max = range.max, amount > max { return false }
        guard let step = range.step?.value, step > 0 else { return true }
        return (amount.value &- (range.min?.value ?? 0)) % step == 0
    }
}
