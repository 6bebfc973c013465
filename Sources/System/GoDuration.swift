// Durations in Go's notation, as flags, configuration files and API fields have them: `1h30m`, `1.5h`, `-300ms`.

package enum GoDuration {
    package enum Problem: Error, Hashable {
        /// Also beyond 292 years, because Go counts nanoseconds in 64 bits.
        case invalid
        case missingUnit
        case unknownUnit(String)
    }

    /// U+00B5 is the micro sign, and U+03BC the Greek letter mu.
    private static let units: [String: Int128] = [
        "ns": 1, "us": 1_000, "\u{B5}s": 1_000, "\u{3BC}s": 1_000, "ms": 1_000_000, "s": 1_000_000_000,
        "m": 60_000_000_000, "h": 3_600_000_000_000
    ]
    private static let point: UInt8 = UInt8(ascii: ".")
    /// An `Int64` has no more.
    private static let digitsMax: Int = 19

    /// nil if the text is invalid.
    package static func nanoseconds(_ text: String) -> Int64? {
        do { return try parse(text) } catch { return nil }
    }

    /// nil if the text is invalid.
    package static func milliseconds(_ text: String) -> Int64? { nanoseconds(text).map { $0 / 1_000_000 } }

    /// In nanoseconds.
    package static func parse(_ text: String) throws(Problem) -> Int64 {
        var rest: ArraySlice<UInt8> = ArraySlice(text.utf8)
        let sign: Int128 = rest.first == UInt8(ascii: "-") ? -1 : 1
        if sign < 0 || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
        if rest.elementsEqual("0".utf8) { return 0 }
        var total: Int64 = 0
        repeat {
            guard let sum = Int64(exactly: Int128(total) + sign * (try component(&rest))) else { throw .invalid }
            total = sum
        } while !rest.isEmpty
        return total
    }

    /// Reads one number with its unit.
    private static func component(_ rest: inout ArraySlice<UInt8>) throws(Problem) -> Int128 {
        let whole: ArraySlice<UInt8> = rest.prefix(while: isDigit)
        rest.removeFirst(whole.count)
        var fraction: ArraySlice<UInt8> = []
        if rest.first == point {
            fraction = rest.dropFirst().prefix(while: isDigit)
            rest.removeFirst(1 + fraction.count)
        }
        guard whole.count + fraction.count > 0, whole.drop(while: { $0 == UInt8(ascii: "0") }).count <= digitsMax
        else { throw .invalid }
        let letters: ArraySlice<UInt8> = rest.prefix { $0 != point && !isDigit($0) }
        rest.removeFirst(letters.count)
        let name: String = String(decoding: letters, as: UTF8.self)
        guard let unit = units[name] else { throw name.isEmpty ? .missingUnit : .unknownUnit(name) }
        fraction = fraction.prefix(digitsMax)
        let scale: Int128 = fraction.reduce(1) { scale, _ in scale * 10 }
        return number(whole) * unit + number(fraction) * unit / scale
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }

    private static func number(_ digits: ArraySlice<UInt8>) -> Int128 {
        digits.reduce(0) { $0 * 10 + Int128($1 - UInt8(ascii: "0")) }
    }
}
