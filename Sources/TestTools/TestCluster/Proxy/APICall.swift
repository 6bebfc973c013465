// Reads the verb and the target of an API request from its method and URL. No I/O.
import API

package struct APICall: Hashable, Sendable, CustomStringConvertible {
    package enum Verb: String, Sendable { case read, watch, create, update, patch, delete }

    /// Requests to these store nothing.
    private static let reviewGroups: Set<String> = ["authentication.k8s.io", "authorization.k8s.io"]
    private static let passingSubresources: Set<String> = ["token", "exec", "attach", "portforward", "proxy"]
    private static let writes: [String: Verb] = ["POST": .create, "PUT": .update, "PATCH": .patch, "DELETE": .delete]

    package private(set) var verb: Verb = .read
    /// Empty for discovery and other paths without objects.
    private(set) var resource: GroupVersionResource = GroupVersionResource("", "", "")
    private(set) var namespace: String?
    var name: String?
    private(set) var subresource: String?
    /// The selectors of labels and fields.
    private(set) var selector: String = ""
    /// The body is a ConfigMap or Endpoints that serves as a Lease.
    private var writesLock: Bool = false

    package init(method: String, path: String, query: (String) -> String? = { _ in nil }) {
        var parts = path.split(separator: "/").map(String.init)[...]
        let root = parts.popFirst()
        guard let group = root == "api" ? "" : root == "apis" ? parts.popFirst() : nil, let version = parts.popFirst()
        else { return }
        let hasWatchPath = parts.first == "watch"
        if hasWatchPath { parts.removeFirst() }
        if parts.first == "namespaces", let third = parts.dropFirst(2).first, !["status", "finalize"].contains(third) {
            parts.removeFirst()
            namespace = parts.popFirst()
        }
        guard let plural = parts.popFirst() else { return }
        resource = GroupVersionResource(group, version, plural)
        (name, subresource) = (parts.popFirst(), parts.popFirst())
        selector = ["labelSelector", "fieldSelector"].compactMap { query($0)?.nonEmpty }.joined(separator: ",")
        if Self.reviewGroups.contains(group) || Self.passingSubresources.contains(subresource ?? "") { return }
        if let write = Self.writes[method] {
            if query("dryRun") == nil { verb = write }
        } else if hasWatchPath || (name == nil && !["false", "0"].contains(query("watch")?.lowercased() ?? "0")) {
            verb = .watch
        }
    }

    /// Learns from the body of a write what its URL does not tell. It calls `body` only if that can tell something.
    package mutating func read(body: () -> JSON) {
        let mayLock = isWrite && ["configmaps", "endpoints"].contains(resource.groupResource)
        guard mayLock || (verb == .create && name == nil) else { return }
        let object = body()
        name = name ?? object.name.nonEmpty
        writesLock = mayLock && object.annotations[ElectionLock.annotation] != nil
    }

    /// The call as a rule of RBAC sees it, without its object.
    package var right: APICall {
        var call = self
        (call.name, call.selector, call.writesLock) = (nil, "", false)
        return call
    }

    var isWrite: Bool { verb != .read && verb != .watch }
    var isEviction: Bool { verb == .create && subresource == "eviction" }
    var isLease: Bool { resource == .leases || writesLock }

    /// Leases and Events are no work: a program at rest writes them, and so does one that does not lead.
    package var isWork: Bool { isWrite && !isLease && !resource.isEvents }

    /// `default/web`
    var qualifiedName: String { [namespace, name].compactMap(\.self).joined(separator: "/") }

    /// `deployments.apps default/web`
    var object: String {
        [resource.groupResource, qualifiedName, selector].filter { !$0.isEmpty }.joined(separator: " ")
    }

    package var description: String { "\(verb.rawValue) \(object)" + (subresource.map { " (\($0))" } ?? "") }
}

extension GroupVersionResource {
    var isEvents: Bool { resource == "events" && ["", "events.k8s.io"].contains(group) }
}
