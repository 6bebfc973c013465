// Random choices from a seed. The same seed and the same calls give the same results in every process.
import KVCore

struct Chance {
    private var state: UInt64

    init(_ seed: UInt64) { state = mix64(seed) }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        return mix64(state)
    }

    mutating func number(_ range: ClosedRange<Int64>) -> Int64 {
        range.lowerBound + Int64(next() % UInt64(range.upperBound - range.lowerBound + 1))
    }

    mutating func index(below count: Int) -> Int { Int(next() % UInt64(count)) }

    mutating func happens(percent: Int) -> Bool { index(below: 100) < percent }

    /// `items` must not be empty.
    mutating func pick<Item>(_ items: [Item]) -> Item { items[index(below: items.count)] }

    /// Between `count.lowerBound` and `count.upperBound` different items.
    mutating func some<Item>(_ count: ClosedRange<Int64>, of items: [Item]) -> [Item] {
        var rest = items
        return (0..<min(Int(number(count)), items.count)).map { _ in rest.remove(at: index(below: rest.count)) }
    }
}
