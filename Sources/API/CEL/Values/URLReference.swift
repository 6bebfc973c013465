// Absolute URLs and paths, parsed as by Go's `net/url`, with its errors for invalid ones.
import API

package struct URLReference: Sendable, Hashable {
    private(set) var scheme = ""
    /// `host:port`, decoded.
    private(set) var host = ""
    /// The path, percent-encoded.
    private(set) var path = ""
    private(set) var query = ""
    private var opaque = ""
    private var user = ""
    private var fragment = ""
    private var hasAuthority = false
    private var hasQuery = false

    private struct Flaw: Error { let message: String }

    init(_ text: String) throws(CELFailure) {
        do throws(Flaw) {
            // As upstream does, first validate the whole text as a request URL, in which `#` has no special meaning.
            // Then parse it again without the fragment.
            var whole = URLReference()
            try whole.parse(text)
            let parts = text.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
            self.init()
            try parse(String(parts[0]))
            if parts.count > 1 { fragment = String(parts[1]) }
        } catch {
            throw CELFailure("parse \(Go.quote(text)): \(error.message)")
        }
    }

    private init() {}

    private mutating func parse(_ text: String) throws(Flaw) {
        if text.utf8.contains(where: { $0 < 0x20 || $0 == 0x7F }) {
            throw Flaw(message: "net/url: invalid control character in URL")
        }
        if text.isEmpty { throw Flaw(message: "empty url") }
        if text == "*" {
            path = "*"
            return
        }
        var rest = try takeScheme(text)
        if let mark = rest.firstIndex(of: "?") {
            query = String(rest[rest.index(after: mark)...])
            hasQuery = true
            rest = rest[..<mark]
        }
        guard rest.hasPrefix("/") else {
            if scheme.isEmpty { throw Flaw(message: "invalid URI for request") }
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

    private mutating func takeScheme(_ text: String) throws(Flaw) -> Substring {
        for index in text.utf8.indices {
            switch text.utf8[index] {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): continue
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."):
                if index == text.startIndex { return text[...] }
            case UInt8(ascii: ":"):
                if index == text.startIndex { throw Flaw(message: "missing protocol scheme") }
                scheme = text[..<index].lowercased()
                return text[text.index(after: index)...]
            default: return text[...]
            }
        }
        return text[...]
    }

    private mutating func setAuthority(_ authority: Substring) throws(Flaw) {
        var host = authority
        if let mark = authority.lastIndex(of: "@") {
            let name = authority[..<mark]
            let isGood = name.utf8.allSatisfy { byte in
                byte | 0x20 &- 97 < 26 || byte &- 48 < 10 || "-._:~!$&'()*+,;=%@".utf8.contains(byte)
            }
            if !isGood { throw Flaw(message: "net/url: invalid userinfo") }
            _ = try Self.decoded(String(name))
            user = String(name)
            host = authority[authority.index(after: mark)...]
        }
        self.host = try parsedHost(host)
    }

    private func parsedHost(_ host: Substring) throws(Flaw) -> String {
        if let open = host.lastIndex(of: "[") {
            guard open == host.startIndex else { throw Flaw(message: "invalid IP-literal") }
            guard let close = host.lastIndex(of: "]") else { throw Flaw(message: "missing ']' in host") }
            try checkPort(host[host.index(after: close)...])
            let inner = host[host.index(after: open)..<close]
            let address = try Self.decoded(String(inner))
            guard inner.contains(":"), IPAddress(String(address.prefix { $0 != "%" })) != nil else {
                throw Flaw(message: "invalid host: ParseAddr(\(Go.quote(address))): unable to parse IP")
            }
            return "[\(address)]" + host[host.index(after: close)...]
        }
        if let first = host.firstIndex(of: ":"), let last = host.lastIndex(of: ":") {
            try checkPort(host[(scheme.hasPrefix("http") ? first : last)...])
        }
        let wrong = host.utf8.first { byte in
            byte < 0x80 && !(byte | 0x20 &- 97 < 26 || byte &- 48 < 10 || "-_.~!$&'()*+,;=:[]<>\"%".utf8.contains(byte))
        }
        if let wrong {
            throw Flaw(message: "invalid character \(Go.quote(String(Unicode.Scalar(wrong)))) in host name")
        }
        return try Self.decoded(String(host), isHost: true)
    }

    private func checkPort(_ text: Substring) throws(Flaw) {
        if text.isEmpty || text.first == ":" && text.dropFirst().utf8.allSatisfy({ $0 &- 48 < 10 }) { return }
        throw Flaw(message: "invalid port \(Go.quote(String(text))) after host")
    }

    /// Decodes percent escapes such as `%41`; nil if one is invalid. With `isQuery`, `+` becomes a space.
    static func decode(_ text: String, isQuery: Bool = false) -> String? {
        do throws(Flaw) {
            return try decoded(isQuery ? text.replacing("+", with: " ") : text)
        } catch {
            return nil
        }
    }

    /// Decodes percent escapes. In a host name, only non-ASCII bytes and `%` itself may be escaped.
    private static func decoded(_ text: String, isHost: Bool = false) throws(Flaw) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return text }
        var out: [UInt8] = []
        var rest = Array(text.utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                out.append(byte)
                continue
            }
            let digits = String(decoding: rest.prefix(2), as: UTF8.self)
            let isHexadecimal = digits.utf8.count == 2 && digits.allSatisfy(\.isHexDigit)
            guard isHexadecimal, let value = UInt8(digits, radix: 16), !isHost || value >= 0x80 || value == 0x25 else {
                throw Flaw(message: "invalid URL escape \(Go.quote("%" + digits))")
            }
            out.append(value)
            rest = rest.dropFirst(2)
        }
        return String(decoding: out, as: UTF8.self)
    }

    /// The path as given if its encoding is valid, otherwise encoded again.
    private static func encodedPath(_ text: String) throws(Flaw) -> String {
        let plain = try decoded(text)
        let isPlain = { (byte: UInt8) in
            byte | 0x20 &- 97 < 26 || byte &- 48 < 10 || "-_.~$&+,/:;=@".utf8.contains(byte)
        }
        if text.utf8.allSatisfy({ isPlain($0) || "!'()*[]%".utf8.contains($0) }) { return text }
        let digits = Array("0123456789ABCDEF".utf8)
        let bytes = plain.utf8.flatMap { byte in
            isPlain(byte) ? [byte] : [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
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
        return digits.utf8.allSatisfy { $0 &- 48 < 10 } ? String(digits) : nil
    }

    /// The names in the query in their order, each with its values. Parts with an invalid encoding are left out.
    var parameters: [(name: String, values: [String])] {
        var found: [(name: String, values: [String])] = []
        var places: [String: Int] = [:]
        for part in query.split(separator: "&") where !part.contains(";") {
            let pair = part.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let value = pair.count > 1 ? String(pair[1]) : ""
            guard let name = Self.decode(String(pair[0]), isQuery: true), let value = Self.decode(value, isQuery: true)
            else { continue }
            if let place = places[name] {
                found[place].values.append(value)
            } else {
                places[name] = found.count
                found.append((name, [value]))
            }
        }
        return found
    }

    var text: String {
        var text = scheme.isEmpty ? "" : scheme + ":"
        if hasAuthority { text += "//" + (user.isEmpty ? "" : user + "@") + host }
        text += opaque.isEmpty ? path : opaque
        if hasQuery { text += "?" + query }
        return fragment.isEmpty ? text : text + "#" + fragment
    }
}
