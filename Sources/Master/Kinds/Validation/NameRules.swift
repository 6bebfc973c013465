// The naming rule of each kind for `metadata.name`, and a few string checks that only validation needs. `Names` in the
// API module implements the rules and their messages.
import API

/// The rule of a kind for `metadata.name`.
package enum NameRule: Sendable {
    /// An RFC 1123 subdomain, an RFC 1123 label, an RFC 1035 label, or any name that can be one segment of a URL path.
    case subdomain, label, label1035, pathSegment
    /// The canonical text of an IP address.
    case address

    /// The problems of `name`; with `isPrefix` a trailing dash is fine (generateName).
    package func problems(_ name: String, isPrefix: Bool = false) -> [String] {
        let hasTrailingDash = isPrefix && name.utf8.count > 1 && name.hasSuffix("-")
        // Replace the dash with a letter, which stands for the generated suffix.
        let text = hasTrailingDash ? String(name.dropLast()) + "a" : name
        return switch self {
        case .subdomain: Names.dnsSubdomain(text)
        case .label: Names.label(text)
        case .label1035: Names.dns1035Label(text)
        case .address: Names.canonicalAddress(name)
        case .pathSegment: isPrefix && (text == "." || text == "..") ? [] : Names.pathSegment(text)
        }
    }
}

extension Names {
    /// The error messages for a malformed address and a malformed CIDR.
    static let addressText = "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
    static let cidrText = "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"

    /// Checks a DNS label. If the name is a valid subdomain, the message says only that it must not contain dots.
    static func label(_ name: String) -> [String] {
        let problems = dnsLabel(name)
        guard !problems.isEmpty, name.contains("."), dnsSubdomain(name).isEmpty else { return problems }
        return problems.map { $0.hasPrefix("a lowercase RFC 1123 label") ? "must not contain dots" : $0 }
    }

    static func canonicalAddress(_ text: String) -> [String] {
        let problems = AddressRules.problems(text)
        guard problems.isEmpty, let canonical = IPAddress(text)?.description, canonical != text else { return problems }
        return ["must be in canonical form (\(Go.quote(canonical)))"]
    }

    /// Checks a wildcard name such as `*.example.com`.
    static func wildcardSubdomain(_ name: String) -> [String] {
        var problems: [String] = []
        if name.utf8.count > subdomainLengthMax {
            problems.append("must be no more than \(subdomainLengthMax) characters")
        }
        if !name.hasPrefix("*.") || !dnsSubdomain(String(name.dropFirst(2).prefix(subdomainLengthMax))).isEmpty {
            problems.append(
                "a wildcard DNS-1123 subdomain must start with '*.', followed by a valid DNS subdomain, which must "
                    + "consist of lower case alphanumeric characters, '-' or '.' and end with an alphanumeric "
                    + "character (e.g. '*.example.com', regex used for validation is "
                    + "'\\*\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')")
        }
        return problems
    }

    static func isAddress(_ text: String) -> Bool { IPAddress(text) != nil }
    static func isIPv4(_ text: String) -> Bool { IPAddress(text)?.isV4 == true }
    static func isIPv6(_ text: String) -> Bool { IPAddress(text)?.isV4 == false }
    static func isCIDR(_ text: String) -> Bool { CIDR(text) != nil }
    /// Whether the byte is an ASCII letter, in either case.
    static func isLetter(_ byte: UInt8) -> Bool {
        let isUppercase = byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z")
        return isUppercase || isLowercaseLetter(byte)
    }

    static func isLowercaseLetter(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z") }

    package static func isDigit(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "0") && byte <= UInt8(ascii: "9") }
}

extension Base64 {
    /// The number of bytes that padded base64 text decodes to, computed without decoding it.
    static func decodedCount(_ text: String) -> Int {
        let padding = text.utf8.suffix(2).filter { $0 == UInt8(ascii: "=") }.count
        return max(0, text.utf8.count / 4 * 3 - padding)
    }
}

extension Issues {
    /// Requires a name, and reports each problem that `rule` finds in it. `missing` is the detail for an empty name.
    mutating func requireName(_ path: FieldPath, _ name: String, _ rule: (String) -> [String], missing: String = "") {
        if name.isEmpty { return required(path, missing) }
        invalid(path, .string(name), rule(name))
    }

    /// Requires a domain-prefixed path such as `example.com/name`.
    mutating func requireDomainPrefixedPath(_ path: FieldPath, _ text: String, alsoAllowing: String = "") {
        if text.isEmpty { return required(path) }
        let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts.contains("") else {
            return invalid(path, .string(text), "must be a domain-prefixed path (such as \"acme.io/foo\")")
        }
        invalid(path, .string(parts[0]), Names.dnsSubdomain(parts[0]))
        let signs = ("/-._~%!$&'()*+,;=:" + alsoAllowing).utf8
        if parts[1].utf8.allSatisfy({ Names.isDigit($0) || Names.isLetter($0) || signs.contains($0) }) { return }
        let format = "[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+"
        invalid(path, .string(parts[1]), "Invalid path (regex used for validation is '\(format)')")
    }

    /// Reports an invalid field without its value, which is too large to show.
    mutating func invalidWithoutValue(_ path: FieldPath, _ detail: String) {
        add([StatusCause(reason: "FieldValueInvalid", message: "Invalid value: \(detail)", field: path.text)])
    }
}

extension Unicode.Scalar {
    /// As Go's `unicode.IsPrint`.
    package var isPrintable: Bool {
        switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator: false
        case .spaceSeparator: self == " "
        default: true
        }
    }
}
