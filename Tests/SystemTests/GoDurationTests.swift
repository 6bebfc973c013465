// Go's durations, at the limits of 64 bits and on random texts.
import System
import Testing

@Suite struct GoDurationTests {
    @Test func `texts are read as Go reads them`() {
        let rows: [(String, Int64?)] = [
            ("0", 0), ("-0", 0), ("+5s", 5_000_000_000), (".5s", 500_000_000), ("5.s", 5_000_000_000),
            ("1\u{B5}s", 1000),
            ("1.001s", 1_001_000_000), ("0000000000000000000001ns", 1), ("9223372036854775807ns", .max),
            ("-9223372036854775808ns", .min), ("9223372036854775808ns", nil), ("", nil), ("-", nil), (".s", nil),
            ("1d", nil),
            ("1", nil), ("1s ", nil), ("1..2s", nil)
        ]
        for (text, wanted) in rows { #expect(GoDuration.nanoseconds(text) == wanted, "\(text)") }
    }

    @Test func `valid texts add up when they are joined, and no text crashes`() {
        let parts = ["1", "25", "9999999999", ".", "0", "h", "m", "s", "ms", "ns", "é", "\u{301}"]
        var (seed, valid) = (UInt64(1), 0)
        func next(_ limit: Int) -> Int {
            seed = FNV.hash("\(seed)".utf8)
            return Int(seed >> 33) % limit
        }
        for _ in 0..<20_000 {
            let text = (0...next(6)).map { _ in parts[next(parts.count)] }.joined()
            guard text != "0", let value = GoDuration.nanoseconds(text) else { continue }
            valid += 1
            #expect(GoDuration.nanoseconds("-" + text) == -value, "\(text)")
            #expect(GoDuration.nanoseconds(text + text) == (value > .max / 2 ? nil : 2 * value), "\(text)")
        }
        #expect(valid > 500)
    }
}
