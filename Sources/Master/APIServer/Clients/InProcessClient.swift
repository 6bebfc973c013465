// The `ObjectClient` of the master's own controllers and scheduler: it calls the API server's logic directly, without
// HTTP. Admission sees the user that the client was created for. Every write carries the leader's Raft term (the
// fence), so a controller that has lost leadership can change nothing.
import API
import Access
import KVCore
import NIOCore
import Objects
import Raft

/// Reads and writes objects in this process.
package struct InProcessClient: ObjectClient {
    let objects: ResourceStore
    let feed: WatchFeed
    /// The user that the client acts as, such as `system:kube-scheduler`.
    package var user: UserInfo
    /// The leader's term that the client's writes depend on, if any. A write that is appended in another term has no
    /// effect.
    package var fence: Term?
    var monitor: LoopMonitor?
    /// The field manager name of the master's controllers.
    static let fieldManager = "kube-controller-manager"
    private static let pageBytesMax = 1 << 20

    package func reportStall(of scope: InformerScope, _ error: any Error) {
        monitor?.report(LoopMonitor.Item(loop: "watch", key: scope.resource.groupResource), failure: "\(error)")
    }

    private func resource(_ name: GroupVersionResource) throws(StatusError) -> ResourceSchema {
        // Also accepts unserved versions of a custom resource, whose objects must still be found when the CRD is
        // deleted.
        guard let resource = objects.schema.resource(name), resource.isServed || resource.custom != nil else {
            throw Status.unknownResource()
        }
        return resource
    }

    /// Catches up with the leader, as `APIServer.judge` does for a request over HTTP.
    private func confirm(for resource: GroupVersionResource) async throws(StatusError) -> ConfirmedState {
        let state = try await objects.confirmer.confirm()
        if !resource.group.isEmpty { objects.catalogue.catchUp(with: state.view()) }
        return state
    }

    /// Builds the `WriteCall` that an HTTP request with this verb and path would have. `objectName` is empty for a
    /// collection.
    private func makeCall(
        _ verb: String, _ gvr: GroupVersionResource, _ namespace: String?, _ objectName: String,
        _ subresource: String? = nil
    ) async throws(StatusError) -> WriteCall {
        let state = try await confirm(for: gvr)
        let resource = try resource(gvr)
        let scope = resource.isNamespaced ? namespace : nil
        if resource.isNamespaced && (scope ?? "").isEmpty {
            throw Status.badRequest("an empty namespace may not be set during \(verb)")
        }
        let attributes = RequestAttributes(
            user: user, verb: verb, isResourceRequest: true, group: gvr.group, version: gvr.version,
            resource: gvr.resource,
            subresource: subresource ?? "", namespace: scope ?? (gvr == .namespaces ? objectName : ""),
            name: objectName,
            path: gvr.path(namespace: scope, name: objectName.isEmpty ? nil : objectName, subresource: subresource))
        return WriteCall(
            state: state, attributes: attributes, resource: resource, namespace: scope, name: objectName,
            subresource: subresource ?? "",
            fieldManager: Self.fieldManager, isInProcess: true, fence: fence)
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String
    ) async throws(StatusError)
        -> JSON
    {
        let view = try await confirm(for: resource).view()
        let schema = try self.resource(resource)
        let key = StoreKey.object(resource, namespace: schema.isNamespaced ? namespace : nil, name: name)
        // A view decrypts values, so one that is still encrypted has no matching key.
        if let kv = view.get(key), kv.isEncrypted { throw Refusals.unreadable(kv, view.opener) }
        // A kind with a conversion webhook is returned in the version in which the object is stored.
        guard let kv = view.get(key),
            let json = StoredObject(kv.value, revision: kv.modRevision)?.tree(
                objects.storedVersion(of: kv, schema, view))
        else {
            throw Status.notFound(resource, name)
        }
        return json
    }

    /// Gets an object or its subresource in the requested version, calling the conversion webhook if necessary. The
    /// version matters because each one defines its own scale paths. `parameters` is ignored.
    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        let call = try await makeCall("get", resource, namespace, name, subresource)
        if let subresource, call.resource.subresource(subresource)?.verbs.contains("get") != true {
            throw Status.unknownResource()
        }
        let view = call.state.view()
        try await objects.convertStoredObject(call, view)
        guard let kv = view.get(call.key), let object = try objects.storedObject(kv, call) else {
            throw Status.notFound(resource, name)
        }
        return subresource == "scale" ? Scale.of(object, call.resource) : object
    }

    package func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    )
        async throws(StatusError) -> ObjectList
    {
        let schema = try self.resource(resource)
        let query = try Self.query(schema, options, isWatch: false)
        let scope = schema.isNamespaced ? namespace : nil
        let read = try await objects.store.read(try query.freshness(of: schema, in: scope))
        var scan = ListScan(read.view, schema, scope, query.filter)
        scan.limit = query.effectiveLimit
        // Paginated lists use small pages, because parsed objects take several times the memory of their JSON.
        if scan.limit > 0 { scan.bytesMax = Self.pageBytesMax }
        scan.after = query.continueToken?.after ?? []
        let page = try scan.run()
        let token = page.next.map { ContinueToken(revision: read.view.revision, after: $0).encoded } ?? ""
        let stored = page.objects.map(\.stored)
        let items: [JSON] =
            options.isMetadataOnly
            ? Wire.parseEach(stored) { $0.writeMetadata(into: &$1) }.map { ["metadata": $0 ?? .null] }
            : StoredObject.trees(stored, schema).map { $0 ?? .null }
        return ObjectList(items: items, resourceVersion: "\(read.view.revision)", continueToken: token)
    }

    private static func query(
        _ resource: ResourceSchema, _ options: ListOptions, isWatch: Bool
    ) throws(StatusError)
        -> ListQuery
    {
        try ListQuery.parse(resource, name: nil, isWatch: isWatch) { name in
            switch name {
            case "labelSelector": options.labelSelector
            case "fieldSelector": options.fieldSelector
            case "resourceVersion": options.resourceVersion
            case "limit": "\(options.limit)"
            case "continue": options.continueToken
            default: nil
            }
        }
    }

    package func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    )
        async throws(StatusError) -> WatchStream
    {
        let schema = try self.resource(resource)
        let query = try Self.query(schema, options, isWatch: true)
        guard let freshness = Freshness.parse(options.resourceVersion), case .atLeast(let after) = freshness else {
            throw Status.badRequest("a watch needs a resourceVersion to begin after")
        }
        let subscription = WatchSubscription(
            resource: schema, namespace: schema.isNamespaced && !(namespace ?? "").isEmpty ? namespace : nil,
            filter: query.filter, after: after,
            wantsBookmarks: true, timeoutSeconds: nil, isInProcess: true)
        let (stream, continuation) = WatchStream.makeStream(
            bufferingPolicy: .bufferingOldest(StreamWatchSink.backlogEventsMax))
        let sink = StreamWatchSink(schema, isMetadataOnly: options.isMetadataOnly, continuation, feed.standby)
        let id = feed.join(subscription, sink)
        continuation.onTermination = { [feed] _ in feed.leave(id, schema.resource.stored) }
        return stream
    }

    /// Makes the watches of this process get a bookmark at or after the current revision, and returns that revision.
    package func requestBookmarks() async throws(StatusError) -> String {
        let currentRevision = try await objects.store.read(.linearizable).view.revision
        feed.requestBookmarks(at: currentRevision)
        return "\(currentRevision)"
    }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        var call = try await makeCall("create", resource, namespace, name ?? "", subresource)
        if let subresource {
            call.name = name ?? object.name
            return try await objects.post(call, subresource: subresource, object).object
        }
        let decoder = BodyDecoder(schema: objects.schema)
        let kind = call.resource.kind
        // Sorts the keys of free-form fields (see `update`), then checks the object against its schema.
        let decoded = try decoder.check(decoder.sortingFreeForm(object, kind), as: kind)
        call.attributes.name = ""
        // Reviews are evaluated but not stored.
        if !call.resource.verbs.contains("get") { return try await objects.postVirtual(call, decoded.object).object }
        call.bringsLabels = decoded.bringsLabels
        return try await objects.create(call, decoded.object).object
    }

    /// Creates the object as a dry run, whose webhooks get `timeout` in all.
    package func tryToCreate(
        _ resource: GroupVersionResource, namespace: String, _ object: JSON, timeout: Duration
    ) async throws(StatusError) {
        var call = try await makeCall("create", resource, namespace, "")
        (call.isDryRun, call.timeout) = (true, timeout)
        _ = try await objects.create(
            call, try BodyDecoder(schema: objects.schema).check(object, as: call.resource.kind).object)
    }

    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        let call = try await makeCall("update", resource, namespace, name, subresource)
        let decoder = BodyDecoder(schema: objects.schema)
        // Sorts the keys of free-form fields, such as a ControllerRevision's `data`, as upstream's controllers do.
        let raw = BodyDecoder.Raw(tree: decoder.sortingFreeForm(object, call.resource.kind))
        return try await objects.replace(call, raw, decoder).object
    }

    package func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        let requestedCall = try await makeCall("patch", resource, namespace, name, subresource)
        // Patches in the stored version, which needs no conversion webhook: controllers patch metadata, which is the
        // same in all versions. Only the scale subresource depends on the version.
        let call = subresource == "scale" ? requestedCall : objects.inStoredVersion(requestedCall, objects.store.view())
        return try await objects.patch(call, type, patch, BodyDecoder(schema: objects.schema)).object
    }

    package func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    )
        async throws(StatusError)
    {
        _ = try await objects.delete(try await makeCall("delete", resource, namespace, name), Removal(options))
    }

    package func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        let call = try await makeCall("deletecollection", resource, namespace, "")
        let query = try Self.query(call.resource, list, isWatch: false)
        _ = try await objects.deleteCollection(call, query, Removal(options))
    }
}
