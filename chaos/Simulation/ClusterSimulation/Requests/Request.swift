// A call of `ObjectClient` as a value, so that the simulation can delay, lose, count or change calls of every kind in
// one place.
import API

struct Request: Sendable {
    enum Verb: Sendable { case get, list, bookmarks, create, update, patch, delete, deleteCollection }

    var verb: Verb
    var resource: GroupVersionResource
    var namespace: String?
    var name = ""
    var subresource: String?
    var body = JSON.null
    var patchType = PatchType.merge
    var listing = ListOptions()
    var deletion = DeleteOptions()

    var isWrite: Bool { ![.get, .list, .bookmarks].contains(verb) }
    var createsPod: Bool { verb == .create && resource == .pods && subresource == nil }

    var text: String {
        "\(verb) \(resource.resource)\(subresource.map { "/\($0)" } ?? "") \(name.isEmpty ? body.name : name)"
    }

    func send(through client: any ObjectClient) async -> Reply {
        do throws(StatusError) { return .success(try await answer(from: client)) } catch { return .failure(error) }
    }

    private func answer(from client: any ObjectClient) async throws(StatusError) -> Answer {
        var answer = Answer()
        switch verb {
        case .get:
            answer.object =
                subresource == nil
                ? try await client.get(resource, namespace: namespace, name: name)
                : try await client.get(
                    resource, namespace: namespace, name: name, subresource: subresource, parameters: [:])
        case .list: answer.list = try await client.list(resource, namespace: namespace, listing)
        case .bookmarks: answer.list.resourceVersion = try await client.requestBookmarks()
        case .create:
            answer.object = try await client.create(
                resource, namespace: namespace, name: name.nonEmpty, subresource: subresource, body)
        case .update:
            answer.object = try await client.update(
                resource, namespace: namespace, name: name, subresource: subresource, body)
        case .patch:
            answer.object = try await client.patch(
                resource, namespace: namespace, name: name, subresource: subresource, type: patchType, body)
        case .delete: try await client.delete(resource, namespace: namespace, name: name, deletion)
        case .deleteCollection: try await client.deleteCollection(resource, namespace: namespace, listing, deletion)
        }
        return answer
    }
}

struct Answer: Sendable {
    var object = JSON.null
    var list = ObjectList(items: [], resourceVersion: "")
}

typealias Reply = Result<Answer, StatusError>

/// A client whose calls all pass through `send`.
protocol RequestClient: ObjectClient {
    func send(_ request: Request) async -> Reply
}

extension RequestClient {
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        try await send(Request(verb: .get, resource: resource, namespace: namespace, name: name)).get().object
    }

    /// `parameters` are for aggregated servers, which the simulation does not have.
    func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        let request = Request(
            verb: .get, resource: resource, namespace: namespace, name: name, subresource: subresource)
        return try await send(request).get().object
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        try await send(Request(verb: .list, resource: resource, namespace: namespace, listing: options)).get().list
    }

    func requestBookmarks() async throws(StatusError) -> String {
        try await send(Request(verb: .bookmarks, resource: .namespaces)).get().list.resourceVersion
    }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        let request = Request(
            verb: .create, resource: resource, namespace: namespace, name: name ?? "", subresource: subresource,
            body: object)
        return try await send(request).get().object
    }

    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        let request = Request(
            verb: .update, resource: resource, namespace: namespace, name: name, subresource: subresource, body: object)
        return try await send(request).get().object
    }

    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        let request = Request(
            verb: .patch, resource: resource, namespace: namespace, name: name, subresource: subresource, body: patch,
            patchType: type)
        return try await send(request).get().object
    }

    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) {
        _ = try await send(
            Request(verb: .delete, resource: resource, namespace: namespace, name: name, deletion: options)
        )
        .get()
    }

    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        let request = Request(
            verb: .deleteCollection, resource: resource, namespace: namespace, listing: list, deletion: options)
        _ = try await send(request).get()
    }
}
