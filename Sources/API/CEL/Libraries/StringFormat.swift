// The CEL string function `format`, as in `'%s is %d'.format([name, 5])`. As in Kubernetes, decimal numbers use the
// American English format.

enum StringFormat {
    static let defaultPrecision = 6
    /// The highest precision; further digits carry no information.
    static let precisionMax = 1000

    static func format(_ text: String, _ arguments: [CELValue]) throws(CELFailure) -> String {
        var output: [UInt8] = []
        var rest = Array(text.utf8)[...]
        var argumentIndex = 0
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                output.append(byte)
                continue
            }
            if rest.first == UInt8(ascii: "%") {
                rest = rest.dropFirst()
                output.append(byte)
                continue
            }
            guard argumentIndex < arguments.count else { throw CELFailure("index \(argumentIndex) out of range") }
            if rest.isEmpty { throw CELFailure("unexpected end of string") }
            output += Array(try formatClause(&rest, arguments[argumentIndex]).utf8)
            argumentIndex += 1
            // `.interrupted` ends an evaluation that exceeds one of Tern's own limits, here the size of a result.
            if output.count > CELLimits.resultMax { throw .interrupted }
        }
        return String(decoding: output, as: UTF8.self)
    }

    /// Consumes one clause after its `%`, such as `.2f`, from `rest`, and formats `value` with it.
    private static func formatClause(_ rest: inout ArraySlice<UInt8>, _ value: CELValue) throws(CELFailure) -> String {
        var digits: Int?
        if rest.first == UInt8(ascii: ".") {
            let text = rest.dropFirst().prefix { $0.isASCIIDigit }
            rest = rest[text.endIndex...]
            let prefix = "could not parse formatting clause: error while parsing precision: "
            if rest.isEmpty { throw CELFailure(prefix + "could not find end of precision specifier") }
            digits = Int(String(decoding: text, as: UTF8.self))
            guard let digits, digits <= precisionMax else {
                throw CELFailure(prefix + "error while converting precision to integer")
            }
        }
        guard let verb = rest.popFirst() else { throw CELFailure("unexpected end of string") }
        let name = Unicode.Scalar(verb)
        guard let written = try formatValue(value, name, digits ?? defaultPrecision) else {
            throw CELFailure("could not parse formatting clause: unrecognized formatting clause \"\(name)\"")
        }
        return written
    }

    /// Formats a value for one verb; nil if the verb is unknown.
    private static func formatValue(
        _ value: CELValue, _ verb: Unicode.Scalar, _ digits: Int
    ) throws(CELFailure) -> String? {
        switch verb {
        case "s": return try formatString(value)
        case "d": return try formatDecimal(value)
        case "f":
            // Removes the sign of a negative zero.
            return try formatFloatingPoint(value, "fixed-point") {
                withThousandsSeparators(GoNumber.fixed($0 == 0 ? 0 : $0, digits: digits))
            }
        case "e":
            return try formatFloatingPoint(value, "scientific") { number in
                let text = withSuperscriptExponent(GoNumber.scientific(number, digits: digits))
                // For NaN and infinity, upstream pads the text, using the precision as a width.
                return number.isFinite ? text : String(repeating: " ", count: max(0, digits - text.count)) + text
            }
        case "b", "o", "x", "X": return try formatInRadix(value, verb)
        default: return nil
        }
    }

    private static func wrongTypeError(_ message: String, _ value: CELValue) -> CELFailure {
        CELFailure("error during formatting: \(message), was given \(value.runtimeType.name)")
    }

    /// The error if a verb accepts no value of this type; nil if it may accept one.
    static func typeErrorMessage(_ verb: Unicode.Scalar, _ type: CELType) -> String? {
        let numbers: Set<CELType> = [.int, .uint]
        let accepted: (types: Set<CELType>, message: String)
        switch verb {
        case "s": return nil
        case "d": accepted = (numbers, "decimal clause can only be used on integers")
        case "f": accepted = ([.double, .string], "fixed-point clause can only be used on doubles")
        case "e": accepted = ([.double, .string], "scientific clause can only be used on doubles")
        case "b": accepted = (numbers.union([.bool]), "only integers and bools can be formatted as binary")
        case "o": accepted = (numbers, "octal clause can only be used on integers")
        case "x", "X":
            let message = "only integers, byte buffers, and strings can be formatted as hex"
            accepted = (numbers.union([.string, .bytes]), message)
        default: return "could not parse formatting clause: unrecognized formatting clause \"\(verb)\""
        }
        if type == .dynamic || accepted.types.contains(type) { return nil }
        return "error during formatting: \(accepted.message), was given \(type.name)"
    }

    private static func formatDecimal(_ value: CELValue) throws(CELFailure) -> String {
        switch value {
        case .int(let value): return String(value)
        case .uint(let value): return String(value)
        default: throw wrongTypeError("decimal clause can only be used on integers", value)
        }
    }

    /// Formats a double with `write`. The names of non-finite numbers are accepted as strings too. `clause` names the
    /// verb in the error.
    private static func formatFloatingPoint(
        _ value: CELValue, _ clause: String, _ write: (Double) -> String
    ) throws(CELFailure) -> String {
        if case .double(let number) = value { return write(number) }
        // U+221E is the infinity sign.
        if case .string(let text) = value, ["NaN", "Infinity", "-Infinity"].contains(text) {
            return text == "NaN" ? text : text == "Infinity" ? "\u{221E}" : "-\u{221E}"
        }
        throw wrongTypeError("\(clause) clause can only be used on doubles", value)
    }

    /// Inserts thousands separators: `1234567.5` becomes `1,234,567.5`.
    private static func withThousandsSeparators(_ text: String) -> String {
        let nonFiniteTexts = ["NaN": "NaN", "+Inf": "\u{221E}", "-Inf": "-\u{221E}"]
        if let nonFiniteText = nonFiniteTexts[text] { return nonFiniteText }
        let isNegative = text.hasPrefix("-")
        let parts = text.drop { $0 == "-" }.split(separator: ".", maxSplits: 1)
        var whole = ""
        for (index, digit) in parts[0].enumerated() {
            if index > 0, (parts[0].count - index) % 3 == 0 { whole += "," }
            whole.append(digit)
        }
        return (isNegative ? "-" : "") + whole + (parts.count > 1 ? "." + parts[1] : "")
    }

    /// Formats `1.5e+03` as `1.5 x 10` with a superscript exponent.
    private static func withSuperscriptExponent(_ text: String) -> String {
        let parts = text.split(separator: "e")
        guard parts.count == 2 else { return withThousandsSeparators(text) }
        let superscriptDigits = Array("\u{2070}\u{B9}\u{B2}\u{B3}\u{2074}\u{2075}\u{2076}\u{2077}\u{2078}\u{2079}")
        let exponent = parts[1].compactMap { character -> Character? in
            if character == "-" { return "\u{207B}" }
            return character.wholeNumberValue.map { superscriptDigits[$0] }
        }
        return "\(parts[0])\u{D7}10\(String(exponent))"
    }

    private static func formatInRadix(_ value: CELValue, _ verb: Unicode.Scalar) throws(CELFailure) -> String {
        let base = verb == "b" ? 2 : verb == "o" ? 8 : 16
        let isUpper = verb == "X"
        switch value {
        case .int(let value): return String(value, radix: base, uppercase: isUpper)
        case .uint(let value): return String(value, radix: base, uppercase: isUpper)
        case .bool(let value) where base == 2: return value ? "1" : "0"
        case .string(let text) where base == 16: return hexadecimal(Array(text.utf8), isUpper)
        case .bytes(let bytes) where base == 16: return hexadecimal(bytes, isUpper)
        default:
            let message =
                base == 2
                ? "only integers and bools can be formatted as binary"
                : base == 8
                    ? "octal clause can only be used on integers"
                    : "only integers, byte buffers, and strings can be formatted as hex"
            throw wrongTypeError(message, value)
        }
    }

    private static func hexadecimal(_ bytes: [UInt8], _ isUpper: Bool) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16, uppercase: isUpper) }.joined()
    }

    private static func formatString(_ value: CELValue) throws(CELFailure) -> String {
        switch value {
        case .string(let text): return text
        case .list(let list): return try formatList(list)
        case .map(let map): return try formatMap(map)
        case .null: return "null"
        case .type(let type): return type.name
        case .bool, .int, .uint, .double, .bytes, .duration, .timestamp:
            guard case .string(let text) = try Conversion.convert(value, to: .string) else { return "" }
            return text
        default:
            let message =
                "string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, "
                + "durations, and timestamps"
            throw wrongTypeError(message, value)
        }
    }

    private static func formatList(_ list: CELList) throws(CELFailure) -> String {
        var parts: [String] = []
        for value in try list.allElements() { parts.append(try formatLiteral(value)) }
        return "[" + parts.joined(separator: ", ") + "]"
    }

    private static func formatMap(_ map: CELMap) throws(CELFailure) -> String {
        let entries = try map.entries()
        var parts: [(key: String, text: String)] = []
        for (key, value) in zip(entries.keys, entries.values) {
            let name = try formatLiteral(key)
            parts.append((name, "\(name):\(try formatLiteral(value))"))
        }
        return "{"
            + parts.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }.map(\.text).joined(separator: ", ")
            + "}"
    }

    /// Formats a value as a literal, the form that it has inside lists and maps.
    private static func formatLiteral(_ value: CELValue) throws(CELFailure) -> String {
        switch value {
        case .string, .bytes:
            let text = try formatString(value)
            return (value.runtimeType == .bytes ? "b" : "") + CELValue.string(text).description
        case .double(let number):
            return number.isFinite
                ? GoNumber.fixed(number, digits: defaultPrecision) : "\"\(GoNumber.shortest(number))\""
        case .timestamp, .duration: return "\(value.runtimeType.description)(\"\(try formatString(value))\")"
        default: return try formatString(value)
        }
    }
}
