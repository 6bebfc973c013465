// Checks of string formats that only a few fields use, with upstream's messages. Pure.

extension Names {
    /// Checks the name of an HTTP header in a probe or hook.
    /// Like all checks in `Names`, it returns the error messages, or an empty list if the name is valid.
    package static func httpHeader(_ name: String) -> [String] {
        let isValid = !name.isEmpty && name.utf8.allSatisfy { $0.isAlphanumeric || $0 == UInt8(ascii: "-") }
        let message =
            "a valid HTTP header must consist of alphanumeric characters or '-' "
            + "(e.g. 'X-Header-Name', regex used for validation is '[-A-Za-z0-9]+')"
        return isValid ? [] : [message]
    }

    /// Checks a resolver's search domain: a DNS subdomain that may also contain underscores.
    package static func searchDomain(_ name: String) -> [String] {
        var problems: [String] = []
        if name.utf8.count > subdomainLengthMax {
            problems.append("must be no more than \(subdomainLengthMax) characters")
        }
        if !name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false).allSatisfy(isSearchLabel) {
            let message =
                "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', "
                + "and must start and end with an alphanumeric character (e.g. 'example.com', regex used for "
                + "validation is '_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\\._?[a-z0-9]([-_a-z0-9]*[a-z0-9])?)*')"
            problems.append(message)
        }
        return problems
    }

    private static func isSearchLabel(_ label: Substring.UTF8View) -> Bool {
        let rest = label.first == UInt8(ascii: "_") ? label.dropFirst() : label
        guard let first = rest.first, let last = rest.last else { return false }
        let isLowerAlphanumeric = { (byte: UInt8) in byte.isDigit || byte.isLowercase }
        return isLowerAlphanumeric(first) && isLowerAlphanumeric(last)
            && rest.allSatisfy { isLowerAlphanumeric($0) || "-_".utf8.contains($0) }
    }

    /// Checks an IP address in a legacy field. Forms that upstream once accepted get its specific messages.
    package static func address(_ text: String) -> [String] {
        if let address = IPAddress(text) {
            // `IPAddress` parses `::ffff:1.2.3.4` as IPv4, and rejects leading zeros.
            let isMapped = address.isV4 && text.utf8.contains(UInt8(ascii: ":"))
            return isMapped ? ["must not be an IPv4-mapped IPv6 address"] : []
        }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        let hasLeadingZeros =
            parts.count == 4
            && parts.allSatisfy { !$0.isEmpty && $0.utf8.count < 64 && $0.utf8.allSatisfy(\.isDigit) }
            && parts.allSatisfy { Int($0).map { $0 < 256 } ?? false }
        return [
            hasLeadingZeros
                ? "must not have leading 0s" : "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"
        ]
    }
}
