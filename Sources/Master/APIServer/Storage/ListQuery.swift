// Parses and validates the query parameters of a list, watch or deletecollection, with kube-apiserver's messages. No
// I/O.
import API
import KVCore
import Objects

/// The parameters of a list or watch.
struct ListQuery: Sendable {
    var filter: ObjectFilter
    var resourceVersion: String
    /// The parameter `resourceVersionMatch`.
    var match: String
    /// The maximum number of objects in a page; 0 for no limit.
    var limit: Int
    var continueToken: ContinueToken?
    var isWatch: Bool
    var allowsBookmarks: Bool
    /// The parameter `sendInitialEvents`; nil if it is absent.
    var sendsInitialEvents: Bool?
    var timeoutSeconds: Int?

    /// Reads parameters by name; throws 400 or 422.
    /// `name` is set only for a watch on the path of one object.
    static func parse(
        _ schema: ResourceSchema, name: String?, isWatch: Bool, _ parameter: (String) -> String?
    ) throws(StatusError) -> ListQuery {
        let filter = try ObjectFilter(
            labels: parameter("labelSelector") ?? "", fields: parameter("fieldSelector") ?? "", name: name, schema)
        var query = ListQuery(
            filter: filter, resourceVersion: parameter("resourceVersion") ?? "",
            match: parameter("resourceVersionMatch") ?? "", limit: 0,
            continueToken: nil, isWatch: isWatch, allowsBookmarks: Parameter.bool(parameter("allowWatchBookmarks")),
            sendsInitialEvents: parameter("sendInitialEvents").map { Parameter.bool($0) }, timeoutSeconds: nil)
        query.limit = max(0, try Parameter.integer(parameter("limit")) ?? 0)
        let timeout = try Parameter.integer(parameter("timeoutSeconds"))
        // The limit of 68 years keeps the deadline within 64 bits of nanoseconds.
        query.timeoutSeconds = timeout.flatMap { $0 > 0 ? min($0, 1 << 31) : nil }
        let token = parameter("continue") ?? ""
        if let cause = query.validationError(hasToken: !token.isEmpty) {
            throw Status.invalid(GroupVersionKind("meta.k8s.io", "v1", "ListOptions"), "", [cause])
        }
        if !token.isEmpty {
            if !query.resourceVersion.isEmpty && query.resourceVersion != "0" {
                throw Status.badRequest("specifying resource version is not allowed when using continue")
            }
            query.continueToken = try ContinueToken(decoding: token)
        }
        return query
    }

    private func validationError(hasToken: Bool) -> StatusCause? {
        func forbidden(_ field: String, _ detail: String) -> StatusCause {
            StatusCause(reason: "FieldValueForbidden", message: "Forbidden: \(detail)", field: field)
        }
        let field = "resourceVersionMatch"
        if hasToken && (isWatch || !match.isEmpty) {
            return forbidden(field, "resourceVersionMatch is forbidden when continue is provided")
        }
        if isWatch {
            if sendsInitialEvents == nil {
                return match.isEmpty
                    ? nil
                    : forbidden(
                        field, "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided")
            }
            if match != "NotOlderThan" {
                return forbidden(field, "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan")
            }
            return nil
        }
        if sendsInitialEvents != nil {
            return forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list")
        }
        if match.isEmpty { return nil }
        if resourceVersion.isEmpty {
            return forbidden(field, "resourceVersionMatch is forbidden unless resourceVersion is provided")
        }
        if match == "Exact" && resourceVersion == "0" {
            return forbidden(field, "resourceVersionMatch \"exact\" is forbidden for resourceVersion \"0\"")
        }
        if match == "Exact" || match == "NotOlderThan" { return nil }
        return StatusCause(
            reason: "FieldValueNotSupported",
            message: "Unsupported value: \(Go.quote(match)): supported values: \"Exact\", \"NotOlderThan\", \"\"",
            field: field)
    }

    /// How fresh the list must be.
    func freshness(of resource: ResourceSchema, in namespace: String?) throws(StatusError) -> Freshness {
        var range: KeyRange { .prefix(Key(StoreKey.prefix(resource.resource, namespace: namespace))) }
        if let token = continueToken { return token.revision.map { .exactly($0, range) } ?? .linearizable }
        // "" gives `.linearizable`, "0" gives `.any`, and any other number `.atLeast`.
        guard let freshness = Freshness.parse(resourceVersion) else {
            throw Status.badRequest("invalid resource version: \(Freshness.invalidVersionMessage(resourceVersion))")
        }
        // Without a `match`, a limit asks for exactly that revision too.
        if match == "Exact" || (match.isEmpty && limit > 0), case .atLeast(let revision) = freshness {
            return .exactly(revision, range)
        }
        return freshness
    }

    /// A list that may be served from stale memory ignores the limit, as with kube-apiserver's watch cache.
    var effectiveLimit: Int { resourceVersion == "0" && match != "Exact" ? 0 : limit }
}

/// Values of query parameters.
enum Parameter {
    /// Parses a boolean as kube-apiserver does: everything except "", `0` and `false` is true.
    static func bool(_ text: String?) -> Bool { !["", "0", "false"].contains(text?.lowercased() ?? "") }

    static func integer(_ text: String?) throws(StatusError) -> Int? {
        guard let text, !text.isEmpty else { return nil }
        guard let value = Int(text) else {
            throw Status.badRequest("strconv.ParseInt: parsing \(Go.quote(text)): invalid syntax")
        }
        return value
    }
}
