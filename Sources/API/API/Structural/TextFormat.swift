// The string formats that schemas can require (`format: date-time`). Unknown formats have no effect, as in upstream.
// The checks use no regular expressions and take linear time.

package enum TextFormat {
    private static let stringFormats: Set<String> = [
        "bsonobjectid", "uri", "email", "hostname", "ipv4", "ipv6", "cidr", "mac", "uuid", "uuid3", "uuid4", "uuid5",
        "isbn", "isbn10", "isbn13", "creditcard", "ssn", "hexcolor", "rgbcolor", "byte", "password", "date", "duration",
        "datetime", "k8sshortname", "k8slongname"
    ]

    private static func withoutHyphens(_ format: String) -> String { format.filter { $0 != "-" } }

    /// Whether a format has an effect on values of a type.
    package static func isKnown(_ format: String, type: String) -> Bool {
        switch type {
        case "", "string": stringFormats.contains(withoutHyphens(format))
        case "integer": ["int32", "int64"].contains(format)
        case "number": ["float", "double"].contains(format)
        default: false
        }
    }

    /// Whether the text has this format. `password` and all formats that are not for strings accept any text.
    static func matches(_ text: String, _ format: String) -> Bool {
        switch withoutHyphens(format) {
        case "datetime": Timestamp.parts(text) != nil
        case "date": text.utf8.count == 10 && Timestamp.parts(text + "T00:00:00Z") != nil
        case "duration": isDuration(text)
        case "ipv4": text.utf8.contains(UInt8(ascii: ".")) && IPAddress(text) != nil
        case "ipv6": text.utf8.contains(UInt8(ascii: ":")) && IPAddress(text) != nil
        case "cidr": isCIDR(text)
        case "byte": text.utf8.count % 4 == 0 && Base64.bytes(text) != nil
        case "uuid", "uuid3", "uuid4", "uuid5": isUUID(text, version: withoutHyphens(format).dropFirst(4).utf8.first)
        case "mac": isMAC(text)
        case "hostname": isHostname(text)
        case "email": isEmail(text)
        case "uri": isURI(text)
        case "bsonobjectid": text.utf8.count == 24 && text.utf8.allSatisfy(\.isHex)
        case "hexcolor": isHexColor(text)
        case "rgbcolor": isRGBColor(text)
        case "ssn": isSocialSecurityNumber(text)
        case "isbn10": isISBN10(withoutSeparators(text))
        case "isbn13": isISBN13(withoutSeparators(text))
        case "isbn": isISBN10(withoutSeparators(text)) || isISBN13(withoutSeparators(text))
        case "creditcard": isCreditCard(text)
        case "k8sshortname": Names.dnsLabel(text).isEmpty
        case "k8slongname": Names.dnsSubdomain(text).isEmpty
        default: true
        }
    }

    /// Whether the text is a duration such as `1h30m`, `-1.5s` or `300ms`. As in upstream, `2 hours` and `1 day` count
    /// too.
    private static func isDuration(_ text: String) -> Bool {
        var rest = text.utf8[...]
        if let sign = rest.first, sign == UInt8(ascii: "-") || sign == UInt8(ascii: "+") { rest.removeFirst() }
        if rest.elementsEqual("0".utf8) { return true }
        if rest.isEmpty { return false }
        while !rest.isEmpty {
            let number = rest.prefix { $0.isDigit || $0 == UInt8(ascii: ".") }
            guard number.contains(where: \.isDigit), number.count(where: { $0 == UInt8(ascii: ".") }) <= 1 else {
                return false
            }
            rest = rest.dropFirst(number.count).drop { $0 == UInt8(ascii: " ") }
            let unit = rest.prefix { !$0.isDigit && $0 != UInt8(ascii: ".") && $0 != UInt8(ascii: " ") }
            guard durationUnits.contains(String(decoding: unit, as: UTF8.self)) else { return false }
            rest = rest.dropFirst(unit.count).drop { $0 == UInt8(ascii: " ") }
        }
        return true
    }

    private static let durationUnits: Set<String> = [
        "ns", "us", "µs", "μs", "ms", "s", "m", "h", "d", "w", "nano", "nanos", "nanosecond", "nanoseconds", "micro",
        "micros", "microsecond", "microseconds", "milli", "millis", "millisecond", "milliseconds", "sec", "secs",
        "second", "seconds", "min", "mins", "minute", "minutes", "hr", "hrs", "hour", "hours", "day", "days", "wk",
        "wks", "week", "weeks"
    ]

    private static func isCIDR(_ text: String) -> Bool {
        let parts = text.split(byte: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, IPAddress(String(parts[0])) != nil, let length = Int(parts[1]) else { return false }
        return (0...(parts[0].utf8.contains(UInt8(ascii: ":")) ? 128 : 32)).contains(length)
    }

    /// Whether the text is a UUID, with or without hyphens. `version` is the required version digit in ASCII, if any.
    private static func isUUID(_ text: String, version: UInt8?) -> Bool {
        let groups = [8, 4, 4, 4, 12]
        var rest = text.utf8[...]
        for (index, count) in groups.enumerated() {
            let group = rest.prefix(count)
            guard group.count == count, group.allSatisfy(\.isHex) else { return false }
            // The third group begins with the version, and the fourth with the variant, which version 3 does not check.
            if let version, index == 2, group.first != version { return false }
            if let version, version != UInt8(ascii: "3"), index == 3,
                !"89abAB".utf8.contains(group.first ?? 0)
            {
                return false
            }
            rest = rest.dropFirst(count)
            if index < 4, rest.first == UInt8(ascii: "-") { rest.removeFirst() }
        }
        return rest.isEmpty
    }

    private static func isMAC(_ text: String) -> Bool {
        let separator: Character = text.contains(".") ? "." : text.contains("-") ? "-" : ":"
        let parts = text.split(separator: separator, omittingEmptySubsequences: false)
        // An address has 6, 8 or 20 bytes, in groups of two bytes with dots and of one byte otherwise.
        let (digits, groupCounts) = separator == "." ? (4, [3, 4, 10]) : (2, [6, 8, 20])
        return groupCounts.contains(parts.count)
            && parts.allSatisfy { $0.utf8.count == digits && $0.utf8.allSatisfy(\.isHex) }
    }

    private static func isHostname(_ text: String) -> Bool {
        guard !text.isEmpty, text.utf8.count <= 255 else { return false }
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        return labels.allSatisfy { label in
            !label.isEmpty && label.utf8.count <= 63 && !label.hasPrefix("-") && !label.hasSuffix("-")
                && label.allSatisfy { $0 == "-" || $0.isLetter || $0.isNumber || $0.isSymbol }
        }
    }

    /// Whether the text is an email address, alone or as `Name <address>`.
    private static func isEmail(_ text: String) -> Bool {
        var address = text[...]
        if text.hasSuffix(">"), let open = text.lastIndex(of: "<") {
            address = text[text.index(after: open)...].dropLast()
        }
        guard let at = address.lastIndex(of: "@") else { return false }
        let (local, domain) = (address[..<at], address[address.index(after: at)...])
        let isPlain = { (part: Substring) in !part.contains { $0.isWhitespace || "<>(),;:@\\\"".contains($0) } }
        return !local.isEmpty && !domain.isEmpty && isPlain(domain)
            && (isPlain(local) || (local.hasPrefix("\"") && local.hasSuffix("\"") && local.count > 2))
    }

    private static func isURI(_ text: String) -> Bool {
        guard !text.isEmpty, text.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7f }) else { return false }
        if text.hasPrefix(bytes: "/") { return true }
        guard let colon = text.firstIndex(of: ":") else { return false }
        let scheme = text[..<colon]
        return scheme.first?.isLetter == true
            && scheme.utf8.allSatisfy { $0.isAlphanumeric || "+-.".utf8.contains($0) }
            && text.index(after: colon) < text.endIndex
    }

    private static func isHexColor(_ text: String) -> Bool {
        let digits = text.hasPrefix("#") ? text.dropFirst() : text[...]
        return [3, 6].contains(digits.utf8.count) && digits.utf8.allSatisfy(\.isHex)
    }

    private static func isRGBColor(_ text: String) -> Bool {
        guard text.hasPrefix("rgb("), text.hasSuffix(")") else { return false }
        let parts = text.dropFirst(4).dropLast().split(separator: ",", omittingEmptySubsequences: false)
        return parts.count == 3
            && parts.allSatisfy { part in
                let digits = part.filter { $0 != " " }
                return !digits.isEmpty && digits.utf8.count <= 3
                    && (Int(digits).map { (0...255).contains($0) } ?? false)
            }
    }

    private static func isSocialSecurityNumber(_ text: String) -> Bool {
        let digits = text.filter { $0 != "-" && $0 != " " }
        return digits.utf8.count == 9 && digits.utf8.allSatisfy(\.isDigit) && text.utf8.count <= 11
    }

    private static func withoutSeparators(_ text: String) -> [UInt8] {
        text.utf8.filter { $0 != UInt8(ascii: "-") && $0 != UInt8(ascii: " ") }
    }

    private static func isISBN10(_ digits: [UInt8]) -> Bool {
        guard digits.count == 10, digits.dropLast().allSatisfy(\.isDigit) else { return false }
        var sum = 0
        for (index, digit) in digits.enumerated() {
            let isCheckDigitX = index == 9 && (digit == UInt8(ascii: "X") || digit == UInt8(ascii: "x"))
            guard isCheckDigitX || digit.isDigit else { return false }
            sum += (index + 1) * (isCheckDigitX ? 10 : digit.decimalValue)
        }
        return sum % 11 == 0
    }

    private static func isISBN13(_ digits: [UInt8]) -> Bool {
        guard digits.count == 13, digits.allSatisfy(\.isDigit) else { return false }
        let sum = digits.enumerated().reduce(0) { $0 + $1.element.decimalValue * ($1.offset % 2 == 0 ? 1 : 3) }
        return sum % 10 == 0
    }

    /// Checks the number of digits and the Luhn checksum.
    private static func isCreditCard(_ text: String) -> Bool {
        let digits = text.utf8.filter(\.isDigit)
        guard (13...19).contains(digits.count) else { return false }
        var sum = 0
        for (index, digit) in digits.reversed().enumerated() {
            let doubled = digit.decimalValue * (index % 2 == 1 ? 2 : 1)
            sum += doubled > 9 ? doubled - 9 : doubled
        }
        return sum % 10 == 0
    }
}

extension UInt8 {
    fileprivate var decimalValue: Int { Int(self) - Int(UInt8(ascii: "0")) }
    fileprivate var isHex: Bool {
        isDigit || (UInt8(ascii: "A")...UInt8(ascii: "F")).contains(self)
            || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(self)
    }
}
