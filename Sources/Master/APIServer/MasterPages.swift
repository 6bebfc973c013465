// The hook for the dashboard's paths under `/dashboard`. The API server authenticates the user and authorizes the path
// as a non-resource URL; the master's implementation of `MasterPages` produces the response.
import API
import Access
import KVCore
import Logging
import NIOCore
import NetHTTP
import Objects

/// Answers requests below `MasterPageRequest.root`.
package protocol MasterPages: Sendable {
    /// The response for a page; nil if there is no such page.
    func answer(_ request: MasterPageRequest) async throws(StatusError) -> HTTPServerResponse?
}

/// An authorized GET for a dashboard page, with the API operations that the page may use.
package struct MasterPageRequest: Sendable {
    package static let root = "/dashboard"
    private static let kubeletTimeout = TimeAmount.seconds(3)

    let exchange: Exchange
    let server: APIServer
    /// The parts of the path after the root.
    package let path: [String]
    /// A reader of all API objects. It does not check the user's permissions; use `mayRead` or `require` for that.
    package let objects: any ObjectReader

    /// Whether the user may read this through the API.
    package func mayRead(_ resource: GroupVersionResource, namespace: String, name: String = "") -> Bool {
        server.policy.access.authorize(attributes(resource, namespace, name), reader: objects).outcome == .allowed
    }

    /// Throws the API's usual error if the user is not authorized.
    package func require(
        _ resource: GroupVersionResource, namespace: String, name: String
    ) throws(StatusError) {
        let requestAttributes = attributes(resource, namespace, name)
        let decision = server.policy.access.authorize(requestAttributes, reader: objects)
        if decision.outcome != .allowed { throw Refusals.refused(requestAttributes, decision) }
    }

    private func attributes(_ resource: GroupVersionResource, _ namespace: String, _ name: String) -> RequestAttributes
    {
        RequestAttributes(
            user: exchange.attributes.user, verb: name.isEmpty ? "list" : "get", isResourceRequest: true,
            group: resource.group, version: resource.version, resource: resource.resource, subresource: "",
            namespace: namespace, name: name, path: resource.path(namespace: namespace, name: name.isEmpty ? nil : name)
        )
    }

    /// The writes of a pod that this master handled.
    package func writes(ofPod uid: String) -> [JSON] { server.writes(ofPod: uid) }

    /// The kubelet's answer to a GET; nil, with the reason in the log, when it gives none.
    package func kubelet(of node: JSON, _ target: String) async -> JSON? {
        guard let kubelets = server.kubelets,
            let endpoint = kubelets.endpoint(of: node)
        else { return nil }
        let request = HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: target, timeout: Self.kubeletTimeout)
        do {
            let answer = try await kubelets.http.send(request)
            if answer.status == 200 { return Wire.parse(answer.body) }
            server.logger.debug(
                "kubelet request refused", metadata: ["node": "\(node.name)", "status": "\(answer.status)"])
        } catch {
            server.logger.debug("kubelet request failed", metadata: ["node": "\(node.name)", "error": "\(error)"])
        }
        return nil
    }
}

extension APIServer {
    /// The writes of a pod that went through this master.
    package func writes(ofPod uid: String) -> [JSON] { objects.journal.writes(of: uid) }

    /// Serves one of the master's own pages. Returns false if the path is not among them.
    func respondPage(_ exchange: Exchange, _ path: String) -> Bool {
        guard let pages = configuration.pages,
            path == MasterPageRequest.root || path.hasPrefix(bytes: MasterPageRequest.root + "/")
        else { return false }
        run(exchange) { [self] () throws(StatusError) in
            let parts = path.split(byte: "/").dropFirst().map(String.init)
            let view = try exchange.state.newest(in: objects.store).view
            let request = MasterPageRequest(
                exchange: exchange, server: self, path: parts, objects: objects.reader(view))
            // Builds the page again whenever its permission checks had to wait for an authorization webhook.
            let page = try await policy.access.runWithWebhooks(waiting: { () async throws(StatusError) in
                try await pages.answer(request)
            })
            guard let answer = page else {
                return exchange.text(404, "404 page not found\n")
            }
            let type = answer.headers.first { $0.0 == "content-type" }?.1 ?? "text/plain; charset=utf-8"
            exchange.send(
                answer.status, type, answer.body, more: answer.headers.filter { $0.0 != "content-type" })
        }
        return true
    }
}
