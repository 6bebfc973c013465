// Reads and validates the header fields of an HTTP/2 request (RFC 9113 §8.2 and §8.3). Requests may be passed on to
// HTTP/1.1 servers, so no field may contain a line break or describe the connection. No I/O.
import NIOHPACK
import NIOHTTP1

package struct HTTP2RequestHead {
    package let method: String
    /// The path and query; empty for CONNECT.
    package let target: String
    /// The regular fields, and `:authority` as `host`.
    package let headers: HTTPHeaders
    /// The announced size of the body.
    package let contentLength: Int?

    /// Fails for a malformed request.
    package init?(_ fields: HPACKHeaders) {
        var pseudo: (method: String?, path: String?, scheme: String?, authority: String?)
        var headers: [(String, String)] = []
        headers.reserveCapacity(fields.count)
        var contentLength: Int?
        var cookies: [String] = []
        for (name, value, _) in fields {
            if name.utf8.first == UInt8(ascii: ":") {
                // Pseudo-headers come first, and each comes once.
                guard headers.isEmpty, cookies.isEmpty, Self.isValidValue(value, allowsWhitespace: false) else {
                    return nil
                }
                switch name {
                case ":method" where pseudo.method == nil: pseudo.method = value
                case ":path" where pseudo.path == nil: pseudo.path = value
                case ":scheme" where pseudo.scheme == nil: pseudo.scheme = value
                case ":authority" where pseudo.authority == nil: pseudo.authority = value
                default: return nil
                }
                continue
            }
            guard Self.isValidName(name), Self.isValidValue(value, allowsWhitespace: true) else { return nil }
            // `te: trailers` is the only connection-specific field that HTTP/2 allows.
            guard !Self.isConnectionSpecific(name), name != "te" || value == "trailers" else { return nil }
            if name == "content-length" {
                // The field may be repeated, but only with the same value.
                guard let length = Int(value), length >= 0, (contentLength ?? length) == length else { return nil }
                contentLength = length
            }
            if name == "cookie" { cookies.append(value) } else { headers.append((name, value)) }
        }
        // HTTP/2 may split the field, and HTTP/1.1 servers expect one (§8.2.3).
        if !cookies.isEmpty { headers.append(("cookie", cookies.joined(separator: "; "))) }
        guard let method = pseudo.method else { return nil }
        let hasRequiredPseudoHeaders =
            method == "CONNECT"
            ? pseudo.authority != nil && pseudo.path == nil && pseudo.scheme == nil
            : pseudo.scheme != nil && pseudo.path?.isEmpty == false
        guard hasRequiredPseudoHeaders else { return nil }
        if let authority = pseudo.authority { headers.insert(("host", authority), at: 0) }
        self.method = method
        target = pseudo.path ?? ""
        self.headers = HTTPHeaders(headers)
        self.contentLength = contentLength
    }

    /// Whether a field in lower case is specific to an HTTP/1.1 connection. HTTP/2 forbids these.
    static func isConnectionSpecific(_ name: String) -> Bool {
        switch name {
        case "connection", "transfer-encoding", "proxy-connection", "keep-alive", "upgrade": true
        default: false
        }
    }

    /// Whether the text is a token (RFC 9110 §5.6.2) without capital letters.
    private static func isValidName(_ name: String) -> Bool {
        !name.isEmpty
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"):
                    true
                default: "!#$%&'*+.^_`|~".utf8.contains(byte)
                }
            }
    }

    /// Whether the text has no NUL and no line break. Without `allowsWhitespace`, spaces and tabs are refused, too.
    private static func isValidValue(_ value: String, allowsWhitespace: Bool) -> Bool {
        var value = value
        return value.withUTF8 { bytes in
            // Nearly all values have only visible characters, which this loop checks many bytes at a time.
            let lowestByte = bytes.reduce(UInt8.max, min)
            if lowestByte > UInt8(ascii: " ") { return true }
            guard allowsWhitespace else { return false }
            if lowestByte == UInt8(ascii: " ") { return true }
            return !bytes.contains { $0 == 0 || $0 == UInt8(ascii: "\n") || $0 == UInt8(ascii: "\r") }
        }
    }
}
