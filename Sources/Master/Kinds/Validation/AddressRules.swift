// Validates IP addresses and CIDRs in Services and endpoints, with Kubernetes' rules for legacy fields. A spelling that
// programs could interpret differently is rejected; other unusual spellings cause a warning.
import API

enum AddressRules {
    /// Kubernetes' error messages for an IP address; empty if it is valid.
    static func problems(_ text: String) -> [String] {
        guard let address = IPAddress(text) else {
            return [IPAddress(withoutLeadingZeros(text)) == nil ? Names.addressText : "must not have leading 0s"]
        }
        return isMapped(text, address) ? ["must not be an IPv4-mapped IPv6 address"] : []
    }

    /// Kubernetes' error messages for a CIDR; empty if it is valid.
    static func rangeProblems(_ text: String) -> [String] {
        if isMappedRange(text) { return ["must not have an IPv4-mapped IPv6 address"] }
        guard let range = CIDR(text), !hasZeroPrefixedLength(text) else {
            return [
                CIDR(withoutLeadingZeros(text)) == nil
                    ? Names.cidrText : "must not have leading 0s in IP or prefix length"
            ]
        }
        // `range.address` is the network address, with the host bits cleared.
        let hasHostBits = IPAddress(text.prefix { $0 != "/" }) != range.address
        return hasHostBits ? ["must not have bits set beyond the prefix length"] : []
    }

    /// Kubernetes' error messages for an interface's address with its prefix length; empty if it is valid.
    static func interfaceProblems(_ text: String) -> [String] {
        let lenient: String = CIDR(text) == nil ? withoutLeadingZeros(text) : text
        guard let range = CIDR(lenient), let address = IPAddress(lenient.prefix { $0 != "/" }) else {
            return ["must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"]
        }
        let canonical: String = "\(address.description)/\(range.prefix)"
        return canonical == text ? [] : ["must be in canonical form (\(Go.quote(canonical)))"]
    }

    /// The warnings about an address in an unusual form.
    static func warnings(_ text: String, at path: FieldPath) -> [String] {
        guard let address = IPAddress(text) ?? IPAddress(withoutLeadingZeros(text)), address.description != text
        else { return [] }
        if address.isV4 {
            let advice: String = "use \(Go.quote(address.description))"
            return ["\(path.text): non-standard IP address \(Go.quote(text)) is invalid: \(advice)"]
        }
        return [
            "\(path.text): IPv6 address \(Go.quote(text)) should be in RFC 5952 canonical format "
                + "(\(Go.quote(address.description)))"
        ]
    }

    static func rangeWarnings(_ text: String, at path: FieldPath) -> [String] {
        guard let range = CIDR(text), !range.isV4, range.description != text else { return [] }
        return [
            "\(path.text): IPv6 CIDR value \(Go.quote(text)) should be in RFC 5952 canonical format "
                + "(\(Go.quote(range.description)))"
        ]
    }

    /// Checks an address that traffic is sent to, such as an endpoint or an external IP.
    static func validateDestination(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        if IPAddress(text) == nil && IPAddress(withoutLeadingZeros(text)) == nil {
            return issues.invalid(path, .string(text), "must be a valid IP address")
        }
        validateNotLocal(text, at: path, &issues)
    }

    /// Refuses addresses that mean the local machine or link: traffic to them must never go to a Service.
    static func validateNotLocal(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        guard let address = IPAddress(text) else { return }
        if address.isUnspecified { issues.invalid(path, .string(text), "may not be unspecified (\(text))") }
        if address.isLoopback {
            issues.invalid(path, .string(text), "may not be in the loopback range (127.0.0.0/8, ::1/128)")
        }
        if address.isLinkLocal {
            issues.invalid(path, .string(text), "may not be in the link-local range (169.254.0.0/16, fe80::/10)")
        }
        if address.isLinkLocalMulticast {
            issues.invalid(
                path, .string(text), "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)")
        }
    }

    /// Whether `text` is an IPv4-mapped address such as `::ffff:1.2.3.4`.
    /// `IPAddress` parses such a text as IPv4, so only the colon shows it.
    private static func isMapped(_ text: String, _ address: IPAddress) -> Bool { address.isV4 && text.contains(":") }

    /// Whether `text` is an IPv4-mapped range such as `::ffff:1.2.3.0/120`.
    private static func isMappedRange(_ text: String) -> Bool {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let address = IPAddress(parts[0]) else { return false }
        return isMapped(text, address) && CIDR("::/\(parts[1])") != nil
    }

    /// Whether the prefix length has a leading zero, as in `10.0.0.0/08`.
    private static func hasZeroPrefixedLength(_ text: String) -> Bool {
        let length = text.split(separator: "/").last ?? ""
        return length.utf8.count > 1 && length.hasPrefix("0")
    }

    private static func withoutLeadingZeros(_ text: String) -> String {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false).map { part in
            part.split(separator: ".", omittingEmptySubsequences: false).map { octet in
                let rest = octet.drop { $0 == "0" }
                return rest.isEmpty && !octet.isEmpty ? "0" : String(rest)
            }.joined(separator: ".")
        }
        return parts.joined(separator: "/")
    }
}
