// The CEL library for IP addresses and CIDRs: `cidr('10.0.0.0/8').containsIP('10.1.2.3')`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. In a body, `$0` is the `Frame`, the state of the
// evaluation, and `$1` and `$2` are the call's arguments. `StringLibrary.string` unwraps a string value.
import API

/// A CIDR value in CEL. Unlike `CIDR`, it keeps the host bits of its address.
package struct AddressRange: Sendable, Hashable {
    package let address: IPAddress
    package let prefix: Int

    var text: String { "\(address)/\(prefix)" }
    /// The range without host bits.
    var range: CIDR? { CIDR(address, prefix: prefix) }
}

enum NetworkLibrary {
    private static let ip = CELType.opaque("net.IP", [])
    private static let cidr = CELType.opaque("net.CIDR", [])
    private static let parsingCost = CostFormula.stringScan(passes: 1, keepsSize: false)

    private static func address(_ value: CELValue) throws(CELFailure) -> IPAddress {
        guard case .address(let address) = value else { throw .noSuchOverload }
        return address
    }

    private static func network(_ value: CELValue) throws(CELFailure) -> AddressRange {
        guard case .network(let network) = value else { throw .noSuchOverload }
        return network
    }

    /// Parses an address. `IPAddress` reads `::ffff:1.2.3.4` as IPv4, so the colon in the text identifies that form.
    static func parseAddress(_ text: String) throws(CELFailure) -> IPAddress {
        let name = Go.quote(text)
        if text.utf8.contains(UInt8(ascii: "%")) {
            throw CELFailure("IP address \(name) with zone value is not allowed")
        }
        guard let address = IPAddress(text) else {
            let reason = parseErrorReason(of: text)
            throw CELFailure(
                "IP Address \(name) parse error during conversion from string: ParseAddr(\(name)): \(reason)")
        }
        if address.isV4 && text.utf8.contains(UInt8(ascii: ":")) {
            throw CELFailure("IPv4-mapped IPv6 address \(name) is not allowed")
        }
        return address
    }

    /// Go's reason why a text is not an IP address.
    private static func parseErrorReason(of text: String) -> String {
        let bytes = Array(text.utf8)
        guard let firstSeparator = bytes.first(where: { $0 == UInt8(ascii: ".") || $0 == UInt8(ascii: ":") }),
            firstSeparator == UInt8(ascii: ".")
        else { return "unable to parse IP" }
        let remainderText = { (offset: Int) in " (at \(Go.quote(String(decoding: bytes[offset...], as: UTF8.self))))" }
        // The value of the current octet; nil before its first digit.
        var value: Int?
        var dots = 0
        for (offset, byte) in bytes.enumerated() {
            if byte == UInt8(ascii: ".") {
                if value == nil || offset == bytes.count - 1 {
                    return "IPv4 field must have at least one digit" + remainderText(offset)
                }
                if dots == 3 { return "IPv4 address too long" }
                dots += 1
                value = nil
            } else if byte.isASCIIDigit {
                if value == 0 { return "IPv4 field has octet with leading zero" }
                value = (value ?? 0) * 10 + Int(byte - 48)
                if let value, value > 255 { return "IPv4 field has value >255" }
            } else {
                return "unexpected character" + remainderText(offset)
            }
        }
        return "IPv4 address too short"
    }

    private static func parseNetwork(_ text: String) throws(CELFailure) -> AddressRange {
        let conversionError = "network address parse error during conversion from string: "
        // Kubernetes wraps this error twice, so its message repeats the first part.
        let errorPrefix = "\(conversionError)\(conversionError)netip.ParsePrefix(\(Go.quote(text))): "
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count > 1, let last = parts.last else {
            throw CELFailure("\(errorPrefix)no '/'")
        }
        let isDecimal =
            !last.isEmpty && last.utf8.allSatisfy { $0.isASCIIDigit } && (last.count == 1 || last.first != "0")
        guard parts.count == 2, let address = IPAddress(String(parts[0])) else {
            let addressText = parts.dropLast().joined(separator: "/")
            throw CELFailure("\(errorPrefix)ParseAddr(\(Go.quote(addressText))): \(parseErrorReason(of: addressText))")
        }
        if address.isV4 && text.utf8.contains(UInt8(ascii: ":")) {
            throw CELFailure("\(conversionError)IPv4-mapped IPv6 address \(Go.quote(text)) is not allowed")
        }
        guard isDecimal, let prefix = Int(last) else {
            throw CELFailure("\(errorPrefix)bad bits after slash: \(Go.quote(String(last)))")
        }
        if prefix > address.family.bits { throw CELFailure("\(errorPrefix)prefix length out of range") }
        return AddressRange(address: address, prefix: prefix)
    }

    private static func isValid(_ parse: () throws(CELFailure) -> Void) -> CELValue {
        do { try parse() } catch { return .bool(false) }
        return .bool(true)
    }

    private static func addressPredicate(
        _ function: String, _ id: String, _ body: @escaping @Sendable (IPAddress) -> Bool
    ) -> Overload {
        .member(function, id, [ip], .bool, .unary { _, value in .bool(body(try address(value))) })
    }

    private static func contains(_ range: CELValue, _ other: IPAddress) throws(CELFailure) -> CELValue {
        .bool(try network(range).range?.contains(other) == true)
    }

    private static func contains(_ range: CELValue, _ other: AddressRange) throws(CELFailure) -> CELValue {
        guard let outer = try network(range).range, let inner = other.range else { return .bool(false) }
        return .bool(outer.contains(inner))
    }

    static let overloads: [Overload] = addressOverloads + networkOverloads

    private static let addressOverloads: [Overload] = [
        Overload(
            "ip", "string_to_ip", [.string], ip, costFormula: parsingCost,
            .unary {
                .address(try parseAddress(try StringLibrary.string($1)))
            }),
        Overload(
            "isIP", "is_ip", [.string], .bool, costFormula: parsingCost,
            .unary { _, value in
                let text = try StringLibrary.string(value)
                return isValid { () throws(CELFailure) in _ = try parseAddress(text) }
            }),
        Overload(
            "ip.isCanonical", "ip_is_canonical", [.string], .bool,
            costFormula: .stringScan(passes: 2, keepsSize: false),
            .unary { _, value in
                let text = try StringLibrary.string(value)
                return .bool(try parseAddress(text).description == text)
            }),
        Overload("string", "ip_to_string", [ip], .string, .unary { .string(try address($1).description) }),
        .member("family", "ip_family", [ip], .int, .unary { .int(try address($1).isV4 ? 4 : 6) }),
        addressPredicate("isUnspecified", "ip_is_unspecified", \.isUnspecified),
        addressPredicate("isLoopback", "ip_is_loopback", \.isLoopback),
        addressPredicate("isLinkLocalMulticast", "ip_is_link_local_multicast", \.isLinkLocalMulticast),
        addressPredicate("isLinkLocalUnicast", "ip_is_link_local_unicast", \.isLinkLocal),
        // `UInt32.max` is the broadcast address 255.255.255.255.
        addressPredicate("isGlobalUnicast", "ip_is_global_unicast") { address in
            !address.isUnspecified && !address.isLoopback && !address.isMulticast && !address.isLinkLocal
                && address.v4 != UInt32.max
        }
    ]

    private static let networkOverloads: [Overload] = [
        Overload(
            "cidr", "string_to_cidr", [.string], cidr, costFormula: parsingCost,
            .unary {
                .network(try parseNetwork(try StringLibrary.string($1)))
            }),
        Overload(
            "isCIDR", "is_cidr", [.string], .bool, costFormula: parsingCost,
            .unary { _, value in
                let text = try StringLibrary.string(value)
                return isValid { () throws(CELFailure) in _ = try parseNetwork(text) }
            }),
        Overload("string", "cidr_to_string", [cidr], .string, .unary { .string(try network($1).text) }),
        .member("ip", "cidr_ip", [cidr], ip, .unary { .address(try network($1).address) }),
        .member("prefixLength", "cidr_prefix_length", [cidr], .int, .unary { .int(Int64(try network($1).prefix)) }),
        .member(
            "masked", "cidr_masked", [cidr], cidr,
            .unary { _, value in
                let network = try network(value)
                return .network(
                    AddressRange(address: network.range?.address ?? network.address, prefix: network.prefix))
            }),
        .member(
            "containsIP", "cidr_contains_ip_string", [cidr, .string], .bool,
            costFormula: .containsAddress(isString: true),
            .binary { try contains($1, try parseAddress(try StringLibrary.string($2))) }),
        .member(
            "containsIP", "cidr_contains_ip_ip", [cidr, ip], .bool, costFormula: .containsAddress(isString: false),
            .binary { try contains($1, try address($2)) }),
        .member(
            "containsCIDR", "cidr_contains_cidr_string", [cidr, .string], .bool,
            costFormula: .containsNetwork(isString: true),
            .binary { try contains($1, try parseNetwork(try StringLibrary.string($2))) }),
        .member(
            "containsCIDR", "cidr_contains_cidr", [cidr, cidr], .bool, costFormula: .containsNetwork(isString: false),
            .binary { try contains($1, try network($2)) })
    ]
}
