// CEL type conversions: `int('5')`, `string(1.5)`. A value without a counterpart in the other type is an error; only
// fractions are rounded silently.
import API

enum Conversion {
    static func convert(_ value: CELValue, to type: CELType) throws(CELFailure) -> CELValue {
        switch type {
        case .string: return .string(try toString(value))
        case .int: return .int(try toInt(value))
        case .uint: return .uint(try toUInt(value))
        case .double: return .double(try toDouble(value))
        case .bool:
            if case .string(let text) = value {
                if ["1", "t", "T", "TRUE", "true", "True"].contains(text) { return .bool(true) }
                if ["0", "f", "F", "FALSE", "false", "False"].contains(text) { return .bool(false) }
            }
        case .bytes: if case .string(let text) = value { return .bytes(Array(text.utf8)) }
        case .duration: return .duration(try toDuration(value))
        case .timestamp: return .timestamp(try toTimestamp(value))
        default: break
        }
        throw conversionError(value, type)
    }

    private static func conversionError(_ value: CELValue, _ type: CELType) -> CELFailure {
        CELFailure("type conversion error from '\(value.runtimeType.name)' to '\(type.name)'")
    }

    private static func toString(_ value: CELValue) throws(CELFailure) -> String {
        switch value {
        case .string(let text): return text
        case .bytes(let bytes):
            guard let text = String(validating: bytes, as: UTF8.self) else {
                throw CELFailure("invalid UTF-8 in bytes, cannot convert to string")
            }
            return text
        case .timestamp(let time): return time.text
        case .duration(let duration): return duration.text
        case .address(let address): return address.description
        case .network(let network): return network.text
        default: return value.plainText
        }
    }

    private static func toInt(_ value: CELValue) throws(CELFailure) -> Int64 {
        switch value {
        case .int(let value): return value
        case .uint(let value):
            guard let exact = Int64(exactly: value) else { throw CELFailure("integer overflow") }
            return exact
        case .double(let value):
            // `0x1p63` is 2 to the power of 63. The comparisons also reject NaN.
            guard value > -0x1p63, value < 0x1p63 else { throw CELFailure("integer overflow") }
            return Int64(value)
        case .string(let text): if let number = Int64(text) { return number }
        case .timestamp(let time): return time.seconds
        case .duration(let duration): return duration.nanoseconds
        default: break
        }
        throw conversionError(value, .int)
    }

    private static func toUInt(_ value: CELValue) throws(CELFailure) -> UInt64 {
        switch value {
        case .uint(let value): return value
        case .int(let value):
            guard let exact = UInt64(exactly: value) else { throw CELFailure("unsigned integer overflow") }
            return exact
        case .double(let value):
            guard value >= 0, value < 0x1p64 else { throw CELFailure("unsigned integer overflow") }
            return UInt64(value)
        case .string(let text): if text.first != "+", let number = UInt64(text) { return number }
        default: break
        }
        throw conversionError(value, .uint)
    }

    private static func toDouble(_ value: CELValue) throws(CELFailure) -> Double {
        switch value {
        case .double(let value): return value
        case .int(let value): return Double(value)
        case .uint(let value): return Double(value)
        case .string(let text):
            let lowercased = text.lowercased()
            let unsigned = lowercased.drop { $0 == "+" || $0 == "-" }
            if lowercased.count - unsigned.count <= 1, ["inf", "infinity"].contains(String(unsigned)) {
                return lowercased.first == "-" ? -.infinity : .infinity
            }
            if lowercased == "nan" { return .nan }
            let isDecimal = text.utf8.allSatisfy { $0.isASCIIDigit || "+-.eE".utf8.contains($0) }
            if isDecimal, let number = Double(text), number.isFinite { return number }
        default: break
        }
        throw conversionError(value, .double)
    }

    private static func toDuration(_ value: CELValue) throws(CELFailure) -> CELDuration {
        switch value {
        case .duration(let duration): return duration
        case .string(let text): if let duration = CELDuration(text) { return duration }
        default: break
        }
        throw conversionError(value, .duration)
    }

    private static func toTimestamp(_ value: CELValue) throws(CELFailure) -> CELTimestamp {
        switch value {
        case .timestamp(let time): return time
        case .int(let seconds):
            guard let time = CELTimestamp(seconds: seconds) else { throw CELFailure("timestamp overflow") }
            return time
        case .string(let text):
            if let time = CELTimestamp(text) { return time }
            // The text is valid RFC 3339, but outside the years 1 to 9999.
            if Timestamp.parts(text) != nil { throw CELFailure("timestamp overflow") }
        default: break
        }
        throw conversionError(value, .timestamp)
    }
}
