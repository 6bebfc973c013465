// Absolute URLs and paths, parsed as by Go's `net/url`, with its errors for invalid ones.
import API

package struct URLReference: Sendable, Hashable {
    private(set) var scheme = ""
    /// `host:port`, decoded.
    private(set) var host = ""
    /// The path, percent-encoded.
    private(set) var path = ""
    private(set) var query = ""
    /// The part after the scheme if it does not begin with a slash, as in `mailto:a@b`.
    private var opaque = ""
    private var userInfo = ""
    private var fragment = ""
    /// Whether the text has `//` after the scheme, even if the host is empty.
    private var hasAuthority = false
    /// Whether the text has a `?`, even if the query is empty.
    private var hasQuery = false

    private struct ParseError: Error { let message: String }

    init(_ text: String) throws(CELFailure) {
        do throws(ParseError) {
            // As upstream does, first validate the whole text as a request URL, in which `#` has no special meaning.
            // Then parse it again without the fragment.
            var requestURL = URLReference()
            try requestURL.parse(text)
            let parts = text.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
            self.init()
            try parse(String(parts[0]))
            if parts.count > 1 { fragment = String(parts[1]) }
        } catch {
            throw CELFailure("parse \(Go.quote(text)): \(error.message)")
        }
    }

    private init() {}

    private mutating func parse(_ text: String) throws(ParseError) {
        if text.utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) {
            throw ParseError(message: "net/url: invalid control character in URL")
        }
        if text.isEmpty { throw ParseError(message: "empty url") }
        if text == "*" {
            path = "*"
            return
        }
        var rest = try parseScheme(text)
        if let separator = rest.firstIndex(of: "?") {
            query = String(rest[rest.index(after: separator)...])
            hasQuery = true
            rest = rest[..<separator]
        }
        guard rest.hasPrefix("/") else {
            if scheme.isEmpty { throw ParseError(message: "invalid URI for request") }
            opaque = String(rest)
            return
        }
        if !scheme.isEmpty, rest.hasPrefix("//") {
            let authority = rest.dropFirst(2).prefix { $0 != "/" }
            rest = rest[authority.endIndex...]
            hasAuthority = true
            try setAuthority(authority)
        }
        path = try Self.encodedPath(String(rest))
    }

    /// Sets `scheme` if the text begins with one, and returns the rest.
    private mutating func parseScheme(_ text: String) throws(ParseError) -> Substring {
        for index in text.utf8.indices {
            switch text.utf8[index] {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): continue
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."):
                if index == text.startIndex { return text[...] }
            case UInt8(ascii: ":"):
                if index == text.startIndex { throw ParseError(message: "missing protocol scheme") }
                scheme = text[..<index].lowercased()
                return text[text.index(after: index)...]
            default: return text[...]
            }
        }
        return text[...]
    }

    private mutating func setAuthority(_ authority: Substring) throws(ParseError) {
        var host = authority
        if let separator = authority.lastIndex(of: "@") {
            let name = authority[..<separator]
            let isValid = name.utf8.allSatisfy { byte in
                byte.isASCIIAlphanumeric || "-._:~!$&'()*+,;=%@".utf8.contains(byte)
            }
            if !isValid { throw ParseError(message: "net/url: invalid userinfo") }
            _ = try Self.decoded(String(name))
            userInfo = String(name)
            host = authority[authority.index(after: separator)...]
        }
        self.host = try parsedHost(host)
    }

    private func parsedHost(_ host: Substring) throws(ParseError) -> String {
        if let openBracket = host.lastIndex(of: "[") {
            guard openBracket == host.startIndex else { throw ParseError(message: "invalid IP-literal") }
            guard let closeBracket = host.lastIndex(of: "]") else { throw ParseError(message: "missing ']' in host") }
            try checkPort(host[host.index(after: closeBracket)...])
            let inner = host[host.index(after: openBracket)..<closeBracket]
            let address = try Self.decoded(String(inner))
            guard inner.contains(":"), IPAddress(String(address.prefix { $0 != "%" })) != nil else {
                throw ParseError(message: "invalid host: ParseAddr(\(Go.quote(address))): unable to parse IP")
            }
            return "[\(address)]" + host[host.index(after: closeBracket)...]
        }
        if let first = host.firstIndex(of: ":"), let last = host.lastIndex(of: ":") {
            // In an HTTP URL, the port begins at the first colon, so a host with several colons is invalid.
            try checkPort(host[(scheme.hasPrefix("http") ? first : last)...])
        }
        let invalidByte = host.utf8.first { byte in
            byte < 0x80 && !(byte.isASCIIAlphanumeric || "-_.~!$&'()*+,;=:[]<>\"%".utf8.contains(byte))
        }
        if let invalidByte {
            throw ParseError(message: "invalid character \(Go.quote(String(Unicode.Scalar(invalidByte)))) in host name")
        }
        return try Self.decoded(String(host), isHost: true)
    }

    /// `text` is the part after the host name: empty, or a colon with any number of digits.
    private func checkPort(_ text: Substring) throws(ParseError) {
        if text.isEmpty || (text.first == ":" && text.dropFirst().utf8.allSatisfy({ $0.isASCIIDigit })) { return }
        throw ParseError(message: "invalid port \(Go.quote(String(text))) after host")
    }

    /// Decodes percent escapes such as `%41`; nil if one is invalid. With `isQuery`, `+` becomes a space.
    static func decode(_ text: String, isQuery: Bool = false) -> String? {
        do throws(ParseError) {
            return try decoded(isQuery ? text.replacing("+", with: " ") : text)
        } catch {
            return nil
        }
    }

    /// Decodes percent escapes. In a host name, only non-ASCII bytes and `%` itself may be escaped.
    private static func decoded(_ text: String, isHost: Bool = false) throws(ParseError) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
        var output: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                output.append(byte)
                continue
            }
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            let isHexadecimal = digits.utf8.count == 2 && digits.allSatisfy(\.isHexDigit)
            guard isHexadecimal, let value = UInt8(digits, radix: 16),
                !isHost || value >= 0x80 || value == UInt8(ascii: "%")
            else {
                throw ParseError(message: "invalid URL escape \(Go.quote("%" + digits))")
            }
            output.append(value)
            rest = rest.dropFirst(2)
        }
        return String(decoding: output, as: UTF8.self)
    }

    /// The path as given if its encoding is valid, otherwise encoded again.
    private static func encodedPath(_ text: String) throws(ParseError) -> String {
        let decodedPath = try decoded(text)
        let needsNoEscape = { (byte: UInt8) in
            byte.isASCIIAlphanumeric || "-_.~$&+,/:;=@".utf8.contains(byte)
        }
        if text.utf8.allSatisfy({ needsNoEscape($0) || "!'()*[]%".utf8.contains($0) }) { return text }
        let digits = Array("0123456789ABCDEF".utf8)
        let bytes = decodedPath.utf8.flatMap { byte in
            needsNoEscape(byte) ? [byte] : [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 0x0F)]]
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The host without its port, IPv6 addresses without brackets.
    var hostName: String {
        let name = port == nil ? host[...] : host.prefix(upTo: host.lastIndex(of: ":") ?? host.endIndex)
        return name.hasPrefix("[") && name.hasSuffix("]") ? String(name.dropFirst().dropLast()) : String(name)
    }

    /// The port in `host`; nil if it has none.
    var port: String? {
        guard let colon = host.lastIndex(of: ":") else { return nil }
        let digits = host[host.index(after: colon)...]
        return digits.utf8.allSatisfy { $0.isASCIIDigit } ? String(digits) : nil
    }

    /// The names in the query in their order, each with its values. As in Go, parts with a semicolon or an invalid
    /// encoding are left out.
    var parameters: [(name: String, values: [String])] {
        var parameters: [(name: String, values: [String])] = []
        var indexByName: [String: Int] = [:]
        for part in query.split(separator: "&") where !part.contains(";") {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let value = pair.count > 1 ? String(pair[1]) : ""
            guard let name = Self.decode(String(pair[0]), isQuery: true), let value = Self.decode(value, isQuery: true)
            else { continue }
            if let index = indexByName[name] {
                parameters[index].values.append(value)
            } else {
                indexByName[name] = parameters.count
                parameters.append((name, [value]))
            }
        }
        return parameters
    }

    var text: String {
        var text = scheme.isEmpty ? "" : scheme + ":"
        if hasAuthority { text += "//" + (userInfo.isEmpty ? "" : userInfo + "@") + host }
        text += opaque.isEmpty ? path : opaque
        if hasQuery { text += "?" + query }
        return fragment.isEmpty ? text : text + "#" + fragment
    }
}
