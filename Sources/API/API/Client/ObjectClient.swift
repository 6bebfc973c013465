// The interface through which control loops, scheduler, kubelet, proxy and DNS use the API server. It has two
// implementations: in-process on a master (fenced by the leader's term), and HTTP everywhere else. Objects are whole
// JSON trees with apiVersion and kind. An error is the Status object that the server returned.

/// The answer to a list.
package struct ObjectList: Sendable {
    package var items: [JSON]
    /// The revision that the list shows; a watch starts here.
    package var resourceVersion: String
    /// Non-empty when the list was cut by `limit`.
    package var continueToken: String

    package init(items: [JSON], resourceVersion: String, continueToken: String = "") {
        self.items = items
        self.resourceVersion = resourceVersion
        self.continueToken = continueToken
    }
}

/// Options that narrow a list or a watch.
package struct ListOptions: Sendable, Hashable {
    /// Selectors in their textual form; "" selects all.
    package var labelSelector: String
    package var fieldSelector: String
    /// "" for a linearizable read, "0" for the server's local state, or else the oldest acceptable revision.
    package var resourceVersion: String
    /// The maximum number of objects; 0 for no limit.
    package var limit: Int
    package var continueToken: String
    /// Whether the caller reads only `metadata`. The client may then leave out the other members, and the changes that
    /// do not affect the metadata.
    package var isMetadataOnly = false

    package init(
        labelSelector: String = "", fieldSelector: String = "", resourceVersion: String = "", limit: Int = 0,
        continueToken: String = ""
    ) {
        self.labelSelector = labelSelector
        self.fieldSelector = fieldSelector
        self.resourceVersion = resourceVersion
        self.limit = limit
        self.continueToken = continueToken
    }
}

/// A watch event. A bookmark has no object, only a resourceVersion.
package enum WatchEvent: Sendable {
    case added(JSON)
    case modified(JSON)
    case deleted(JSON)
    case bookmark(resourceVersion: String)

    /// The revision at which a watch resumes after this event.
    package var resourceVersion: String {
        switch self {
        case .added(let object), .modified(let object), .deleted(let object): object.resourceVersion
        case .bookmark(let version): version
        }
    }
}

/// An open watch. If it finishes, watch again from the last resourceVersion. If it throws a `StatusError` that says
/// that the revision has expired, list again. Dropping the stream ends the watch at the server.
package typealias WatchStream = AsyncThrowingStream<WatchEvent, any Error>

/// The format of a patch, by its content type.
package enum PatchType: String, Sendable {
    case json = "application/json-patch+json"
    case merge = "application/merge-patch+json"
    case strategic = "application/strategic-merge-patch+json"
    case apply = "application/apply-patch+yaml"
}

/// How an object is deleted.
package struct DeleteOptions: Sendable, Hashable {
    /// The grace period; nil for the kind's default.
    package var gracePeriodSeconds: Int?
    /// `Background`, `Foreground`, `Orphan`; nil = the kind's default.
    package var propagationPolicy: String?
    /// Preconditions: the object is deleted only if its uid and resourceVersion match those that are given.
    package var uid: String?
    package var resourceVersion: String?

    package init(
        gracePeriodSeconds: Int? = nil, propagationPolicy: String? = nil, uid: String? = nil,
        resourceVersion: String? = nil
    ) {
        self.gracePeriodSeconds = gracePeriodSeconds
        self.propagationPolicy = propagationPolicy
        self.uid = uid
        self.resourceVersion = resourceVersion
    }
}

/// Reads and writes objects. Every call throws `StatusError` when the server refuses or cannot be reached (then with
/// code 503 or 504). `namespace` is nil for cluster-scoped kinds and for lists over all namespaces.
package protocol ObjectClient: Sendable {
    /// Called when the lists and watches of a collection keep failing without progress.
    func reportStall(of scope: InformerScope, _ error: any Error)
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON
    /// Reads an object, or a subresource of it such as `scale`. `parameters` are those of the request's query, for
    /// aggregated servers.
    func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON
    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> ObjectList
    /// Watches the changes after `options.resourceVersion`, which must be set. The stream includes bookmarks.
    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> WatchStream
    /// Requests a bookmark on each watch of this process, and returns the current revision. The bookmark arrives after
    /// all changes up to that revision.
    func requestBookmarks() async throws(StatusError) -> String
    /// Creates an object, or posts to a subresource of `name` (binding, eviction, token). Returns the server's
    /// response.
    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON
    /// Replaces an object; `metadata.resourceVersion` in it is the optimistic lock.
    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON
    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON
    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions)
        async throws(StatusError)
    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions)
        async throws(StatusError)
}

extension ObjectClient {
    /// The default for clients that read only whole objects: it rejects subresources and parameters.
    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        guard subresource == nil, parameters.isEmpty else { throw Status.methodNotAllowed() }
        return try await get(resource, namespace: namespace, name: name)
    }

    /// The default for HTTP clients. It only returns the current revision, because the API has no request for
    /// bookmarks; the server sends them periodically.
    package func requestBookmarks() async throws(StatusError) -> String {
        try await list(.namespaces, namespace: nil, ListOptions(limit: 1)).resourceVersion
    }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, _ object: JSON
    ) async throws(StatusError)
        -> JSON
    {
        try await create(resource, namespace: namespace, name: nil, subresource: nil, object)
    }
    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ object: JSON
    )
        async throws(StatusError) -> JSON
    {
        try await update(resource, namespace: namespace, name: name, subresource: nil, object)
    }
    package func updateStatus(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ object: JSON
    )
        async throws(StatusError) -> JSON
    {
        try await update(resource, namespace: namespace, name: name, subresource: "status", object)
    }
}

extension ObjectClient {
    /// For clients without a log.
    package func reportStall(of scope: InformerScope, _ error: any Error) {}
}
