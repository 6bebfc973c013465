// Minimum and maximum of a CEL cost or size estimate. The maximum saturates instead of overflowing.

/// The lowest and highest possible cost or size.
package struct CELCostRange: Sendable, Hashable {
    package var min: UInt64
    package var max: UInt64

    package init(_ min: UInt64, _ max: UInt64) {
        self.min = min
        self.max = max
    }

    init(_ fixed: UInt64) { self.init(fixed, fixed) }

    static let unknown = CELCostRange(0, .max)

    private static func sum(_ a: UInt64, _ b: UInt64) -> UInt64 {
        let (sum, didOverflow) = a.addingReportingOverflow(b)
        return didOverflow ? .max : sum
    }

    private static func product(_ a: UInt64, _ b: UInt64) -> UInt64 {
        let (product, didOverflow) = a.multipliedReportingOverflow(by: b)
        return didOverflow ? .max : product
    }

    /// The product, rounded up; it saturates instead of overflowing.
    private static func product(_ a: UInt64, _ factor: Double) -> UInt64 {
        let product = (Double(a) * factor).rounded(.up)
        return product < 0x1p64 ? UInt64(product) : .max
    }

    static func + (a: CELCostRange, b: CELCostRange) -> CELCostRange {
        CELCostRange(sum(a.min, b.min), sum(a.max, b.max))
    }
    static func * (a: CELCostRange, b: CELCostRange) -> CELCostRange {
        CELCostRange(product(a.min, b.min), product(a.max, b.max))
    }
    static func * (a: CELCostRange, factor: Double) -> CELCostRange {
        CELCostRange(product(a.min, factor), product(a.max, factor))
    }

    func union(_ other: CELCostRange) -> CELCostRange {
        CELCostRange(Swift.min(min, other.min), Swift.max(max, other.max))
    }
}
