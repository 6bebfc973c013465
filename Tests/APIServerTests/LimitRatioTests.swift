// The text of a ratio in the messages of LimitRanges.
import Kinds
import Testing

struct LimitRatioTests {
    @Test func `a negative ratio is written with its sign`() {
        #expect(LimitRangeKind.decimal(-1.0 / 3) == "-0.333333")
        #expect(LimitRangeKind.decimal(-1e27) == "-1000000000000.000000")
        #expect(LimitRangeKind.decimal(2.5) == "2.500000")
    }
}
