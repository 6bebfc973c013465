// Random choices that follow from a seed, so that a failed run can be repeated.

struct SeededDice {
    var state: UInt64

    /// A number from 0 up to, but without, `count`.
    mutating func roll(_ count: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % count
    }
}
