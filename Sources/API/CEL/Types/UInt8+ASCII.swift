// ASCII character classes of bytes, for this module's parsers of names, numbers, durations and URLs.

extension UInt8 {
    // The subtractions wrap around, so that one comparison checks both ends of a range.
    var isASCIIDigit: Bool { self &- UInt8(ascii: "0") < 10 }
    var isASCIILowercase: Bool { self &- UInt8(ascii: "a") < 26 }
    var isASCIIUppercase: Bool { self &- UInt8(ascii: "A") < 26 }
    var isASCIIHexDigit: Bool { isASCIIDigit || self &- UInt8(ascii: "a") < 6 || self &- UInt8(ascii: "A") < 6 }
    var isASCIIAlphanumeric: Bool { isASCIILowercase || isASCIIUppercase || isASCIIDigit }

    /// The value of a decimal digit. The byte must be one.
    var digitValue: UInt8 { self - UInt8(ascii: "0") }
}
