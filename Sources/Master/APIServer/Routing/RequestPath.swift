// Parses an HTTP method and path into group, version, namespace, resource, name, subresource and RBAC verb. It does not
// check that the resource exists. Authorization and the handlers share this one result, so that a request is never
// authorized as one thing and executed as another. No I/O.
import API

/// A request's target, taken apart as upstream's `RequestInfo` does.
package struct RequestPath: Sendable, Hashable {
    /// Whether the path names a resource. For others, such as `/api` or `/version`, RBAC matches the path itself.
    package var isResource: Bool
    package var verb: String
    package var path: String
    package var group: String = ""
    package var version: String = ""
    package var namespace: String = ""
    package var resource: String = ""
    package var name: String = ""
    package var subresource: String = ""
    /// The path after the subresource, for `proxy` paths: `/a/b`; "" when nothing follows.
    package var rest: String = ""
    /// Whether the resource is below `namespaces/NAME/`: only namespaced resources are found there.
    package var isBelowNamespace = false

    /// Parses a request target. As in Kubernetes, the path is percent-decoded before it is split, so `%2F` also
    /// separates segments. Returns nil if the path cannot be decoded, or if a segment is `.` or `..`. `fieldName` is
    /// the name in a field selector `metadata.name=x`; it counts as the object's name in a list or watch.
    package static func parse(method: String, target: String, isWatch: Bool, fieldName: String?) -> RequestPath? {
        // Splits bytes, not characters, because Swift treats a slash and a following combining mark as one character.
        let encoded = Array(target.utf8).prefix { $0 != UInt8(ascii: "?") && $0 != UInt8(ascii: "#") }
        guard let decoded = percentDecoded(Array(encoded)) else { return nil }
        var segments = decoded.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).dropFirst()
            .map { String(decoding: $0, as: UTF8.self) }
        if segments.contains(where: { $0 == "." || $0 == ".." }) { return nil }
        let path = segments.isEmpty ? "/" : String(decoding: decoded.drop { $0 != UInt8(ascii: "/") }, as: UTF8.self)
        var request = RequestPath(isResource: false, verb: method.lowercased(), path: path)
        while segments.last == "" { segments.removeLast() }
        guard let parts = request.parseGroupVersion(segments) else { return request }
        request.parseResource(parts, method: method, isWatch: isWatch)
        // Such a path counts as a non-resource path, which no handler serves.
        if request.hasEmptySegment(segments) {
            return RequestPath(isResource: false, verb: method.lowercased(), path: path)
        }
        if request.name.isEmpty, ["list", "watch"].contains(request.verb), let fieldName { request.name = fieldName }
        return request
    }

    /// Whether the path has an empty segment. Only the proxied part of a path may have one.
    private func hasEmptySegment(_ segments: [String]) -> Bool {
        guard let first = segments.firstIndex(of: "") else { return false }
        let proxiedSegmentCount = rest.split(byte: "/", omittingEmptySubsequences: false).count - 1
        return subresource != "proxy" || first < segments.count - proxiedSegmentCount
    }

    /// Parses the prefix `api/v1` or `apis/group/version`, and returns the remaining segments; nil if no resource
    /// follows.
    private mutating func parseGroupVersion(_ segments: [String]) -> [String]? {
        let prefix = segments.first == "api" ? 2 : segments.first == "apis" ? 3 : 0
        guard prefix > 0, segments.count > prefix else { return nil }
        if prefix == 3 { group = segments[1] }
        version = segments[prefix - 1]
        return Array(segments.dropFirst(prefix))
    }

    private mutating func parseResource(_ segments: [String], method: String, isWatch: Bool) {
        isResource = true
        var parts = segments
        let isLegacyWatchPath = parts.count > 1 && parts[0] == "watch"
        if isLegacyWatchPath { parts.removeFirst() }
        parseNamespace(&parts)
        resource = parts.first ?? ""
        if parts.count > 1 { name = parts[1] }
        if parts.count > 2 { subresource = parts[2] }
        if parts.count > 3 { rest = "/" + parts[3...].joined(separator: "/") }
        verb = isLegacyWatchPath ? "watch" : Self.verb(method, name: name, isWatch: isWatch)
    }

    /// Takes the namespace from a path such as `namespaces/ns/pods/...`. `namespaces/ns` and its own subresources
    /// address the Namespace object itself.
    private mutating func parseNamespace(_ parts: inout [String]) {
        guard parts.first == "namespaces", parts.count > 1 else { return }
        namespace = parts[1]
        guard parts.count > 2, parts[2] != "status", parts[2] != "finalize" else { return }
        parts.removeFirst(2)
        isBelowNamespace = true
    }

    /// Maps an HTTP method to its RBAC verb. An unknown method gives "", which only a wildcard rule authorizes and no
    /// handler serves.
    private static func verb(_ method: String, name: String, isWatch: Bool) -> String {
        switch method {
        case "POST": "create"
        case "PUT": "update"
        case "PATCH": "patch"
        case "DELETE": name.isEmpty ? "deletecollection" : "delete"
        case "GET", "HEAD": !name.isEmpty ? "get" : (isWatch ? "watch" : "list")
        default: ""
        }
    }

    /// The namespace that contains the object. It is nil for a Namespace object, which is cluster-scoped.
    package var scope: String? { isBelowNamespace ? namespace : nil }

    /// Returns nil for a broken escape, or if the result is not UTF-8.
    private static func percentDecoded(_ encoded: [UInt8]) -> [UInt8]? {
        guard encoded.contains(UInt8(ascii: "%")) else { return encoded }
        var bytes: [UInt8] = []
        var rest = encoded[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard let high = rest.popFirst().flatMap(nibble), let low = rest.popFirst().flatMap(nibble) else {
                return nil
            }
            bytes.append(high << 4 | low)
        }
        return String(validating: bytes, as: UTF8.self) == nil ? nil : bytes
    }

    private static func nibble(_ byte: UInt8) -> UInt8? { UInt8(String(Unicode.Scalar(byte)), radix: 16) }
}
