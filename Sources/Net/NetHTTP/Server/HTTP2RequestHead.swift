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
        for (name, value, _) in fields {
            if name.utf8.first == UInt8(ascii: ":") {
                // Pseudo-headers come first, and each comes once.
                guard headers.isEmpty, Self.isValue(value, allowsBlanks: false) else { return nil }
                switch name {
                case ":method" where pseudo.method == nil: pseudo.method = value
                case ":path" where pseudo.path == nil: pseudo.path = value
                case ":scheme" where pseudo.scheme == nil: pseudo.scheme = value
                case ":authority" where pseudo.authority == nil: pseudo.authority = value
                default: return nil
                }
                continue
            }
            guard Self.isName(name), Self.isValue(value, allowsBlanks: true), !Self.isOfConnection(name),
                name != "te" || value == "trailers"
            else { return nil }
            if name == "content-length" {
                guard let length = Int(value), length >= 0, contentLength ?? length == length else { return nil }
                contentLength = length
            }
            headers.append((name, value))
        }
        guard let method = pseudo.method else { return nil }
        let isComplete =
            method == "CONNECT"
            ? pseudo.authority != nil && pseudo.path == nil && pseudo.scheme == nil
            : pseudo.scheme != nil && pseudo.path?.isEmpty == false
        guard isComplete else { return nil }
        if let authority = pseudo.authority { headers.insert(("host", authority), at: 0) }
        self.method = method
        target = pseudo.path ?? ""
        self.headers = HTTPHeaders(headers)
        self.contentLength = contentLength
    }

    /// Whether a field in lower case belongs to an HTTP/1.1 connection. HTTP/2 forbids these.
    static func isOfConnection(_ name: String) -> Bool {
        switch name {
        case "connection", "transfer-encoding", "proxy-connection", "keep-alive", "upgrade": true
        default: false
        }
    }

    /// Whether the text is a token (RFC 9110 §5.6.2) without capital letters.
    private static func isName(_ name: String) -> Bool {
        !name.isEmpty
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"):
                    true
                default: "!#$%&'*+.^_`|~".utf8.contains(byte)
                }
            }
    }

    /// Whether the text has no NUL and no line break. Without `allowsBlanks`, spaces and tabs are refused, too.
    private static func isValue(_ value: String, allowsBlanks: Bool) -> Bool {
        var value = value
        return value.withUTF8 { bytes in
            // Nearly all values have only visible characters, which this loop checks many bytes at a time.
            let lowest = bytes.reduce(UInt8.max, min)
            if lowest > UInt8(ascii: " ") { return true }
            guard allowsBlanks else { return false }
            return lowest == UInt8(ascii: " ") || !bytes.contains { $0 == 0 || $0 == 10 || $0 == 13 }
        }
    }
}
