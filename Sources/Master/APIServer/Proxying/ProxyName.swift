// The name in the path of a proxy subresource: `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`. No I/O.

/// The object, with the port and protocol of its server.
struct ProxyName: Hashable, Sendable {
    var name: String
    /// A port's number or name; empty when the client gives none.
    var port = ""
    var isSecure = false

    /// Parses `[scheme:]name[:port]`; nil for any other form, an empty name or an unknown scheme.
    init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        switch parts.count {
        case 1: name = parts[0]
        case 2: (name, port) = (parts[0], parts[1])
        case 3 where ["", "http", "https"].contains(parts[0]):
            (name, port) = (parts[1], parts[2])
            isSecure = parts[0] == "https"
        default: return nil
        }
        if name.isEmpty { return nil }
    }
}
