// The W3C Trace Context of a request, as the header `traceparent` carries it. A malformed header gives nil, and the
// request is served without it. No I/O.

/// The 128 bits that all spans of one trace share; never zero.
package struct TraceID: Hashable, Sendable {
    package let high: UInt64
    package let low: UInt64

    package init?(high: UInt64, low: UInt64) {
        if high == 0 && low == 0 { return nil }
        self.high = high
        self.low = low
    }

    /// Parses 32 hexadecimal digits, ignoring the hyphens of a uid; nil for any other text.
    package init?(_ text: some StringProtocol) {
        let digits = text.utf8.filter { $0 != UInt8(ascii: "-") }
        guard digits.count == 32, let high = Hex.number(digits[..<16]), let low = Hex.number(digits[16...]) else {
            return nil
        }
        self.init(high: high, low: low)
    }

    package var text: String { Hex.text(high) + Hex.text(low) }
}

/// Identifies one span in its trace. Requests carry it in and pass it on.
package struct TraceContext: Hashable, Sendable {
    package var trace: TraceID
    /// The span's ID, which is never zero.
    package var span: UInt64
    package var isSampled: Bool

    package init(trace: TraceID, span: UInt64, isSampled: Bool = true) {
        self.trace = trace
        self.span = max(1, span)
        self.isSampled = isSampled
    }

    /// Parses the header, which is 55 bytes of `VERSION-TRACE-SPAN-FLAGS` with 2, 32, 16 and 2 lowercase hexadecimal
    /// digits. Versions after 0 may append more fields, which are ignored.
    package init?(traceparent text: String) {
        let bytes = Array(text.utf8.prefix(57))
        let hyphen = UInt8(ascii: "-")
        guard bytes.count >= 55, bytes[2] == hyphen, bytes[35] == hyphen, bytes[52] == hyphen,
            let version = Hex.number(bytes[..<2], allowsUppercase: false), version != 0xff,
            bytes.count == 55 || (version != 0 && bytes[55] == hyphen),
            let high = Hex.number(bytes[3..<19], allowsUppercase: false),
            let low = Hex.number(bytes[19..<35], allowsUppercase: false),
            let span = Hex.number(bytes[36..<52], allowsUppercase: false), span != 0,
            let flags = Hex.number(bytes[53..<55], allowsUppercase: false), let trace = TraceID(high: high, low: low)
        else { return nil }
        let sampledFlag: UInt64 = 1
        self.init(trace: trace, span: span, isSampled: (flags & sampledFlag) != 0)
    }

    /// The value of the header.
    package var traceparent: String { "00-\(trace.text)-\(Hex.text(span))-\(isSampled ? "01" : "00")" }

    /// The annotation of a pod that carries the context of the request that created it.
    package static let annotation = "tern.dev/traceparent"

    /// The context of a pod's trace, which masters and kubelets derive alike: from the pod's annotation, or else from
    /// its UID.
    package init?(uid: String, annotation: String?) {
        if let annotated = annotation.flatMap({ TraceContext(traceparent: $0) }) {
            self = annotated
        } else if let trace = TraceID(uid) {
            self.init(trace: trace, span: trace.low)
        } else {
            return nil
        }
    }
}

enum Hex {
    /// Parses up to 16 hexadecimal digits; nil if there is any other character.
    static func number(_ digits: some Collection<UInt8>, allowsUppercase: Bool = true) -> UInt64? {
        var value: UInt64 = 0
        for digit in digits {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): value = value << 4 | UInt64(digit - UInt8(ascii: "0"))
            case UInt8(ascii: "a")...UInt8(ascii: "f"): value = value << 4 | UInt64(digit - UInt8(ascii: "a") + 10)
            case UInt8(ascii: "A")...UInt8(ascii: "F") where allowsUppercase:
                value = value << 4 | UInt64(digit - UInt8(ascii: "A") + 10)
            default: return nil
            }
        }
        return value
    }

    /// Formats a number as 16 hexadecimal digits.
    static func text(_ value: UInt64) -> String {
        let digits = String(value, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}
