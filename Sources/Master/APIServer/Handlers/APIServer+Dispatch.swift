// Routes an authorized request to its handler.
import API
import Access
import NetHTTP
import Objects
import Synchronization

extension APIServer {
    func dispatch(_ exchange: Exchange) {
        let hasGroup: Bool = exchange.path.path.utf8.starts(with: "/apis/".utf8)
        // Each call returns true if it takes the request: for an aggregated API server, or for `metrics.k8s.io`.
        if hasGroup, respondRemote(exchange) || respondUsage(exchange) { return }
        guard exchange.path.isResource else {
            return respondNonResource(exchange, isDraining: draining.load(ordering: .acquiring), health)
        }
        guard let target = resolve(exchange) else { return refuseUnknown(exchange) }
        dispatch(exchange, target)
    }

    private func dispatch(
        _ exchange: Exchange, _ target: (resource: ResourceSchema, subresource: SubresourceSchema?)
    ) {
        if let proxy = target.subresource, proxy.name == "proxy" {
            return respondProxy(exchange, target.resource, proxy)
        }
        exchange.warnings += Exchange.deprecationWarnings(target.resource)
        let isCollection: Bool = exchange.path.verb == "list" || exchange.path.verb == "watch"
        do {
            // Keeps `?pretty=true`, which the negotiation would overwrite. Other forms, such as Tables, are allowed
            // only for resources that can be read.
            let isPretty = exchange.representation.isPretty
            exchange.representation = try Representation.negotiate(
                accept: exchange.request.header("accept"), allowsForms: target.resource.verbs.contains("get"),
                followsOrder: isCollection && target.resource.custom == nil
                    && exchange.schema.hasProtobuf(target.resource.kind))
            if isPretty { exchange.representation.isPretty = true }
        } catch {
            // Kubernetes has one wording for custom resources.
            let refusal: Representation.Refusal = target.resource.custom == nil ? error : .noForm
            return exchange.fail(Refusals.notAcceptable(refusal, streams: isCollection))
        }
        if let refusal = Refusals.invalidIncludeObject(exchange) { return exchange.fail(refusal) }
        // A custom resource has no protobuf encoding, but its Scale and its metadata have.
        if target.resource.custom != nil, target.subresource?.name != "scale",
            exchange.representation.encoding == .protobuf, exchange.representation.form == .object
        {
            return exchange.fail(Refusals.noProtobuf)
        }
        if target.resource.kind == ComponentHealth.kind { return respondComponents(exchange, target.resource) }
        switch (target.subresource, exchange.path.verb) {
        case (nil, "get"): respondGet(exchange, target.resource)
        case (nil, "list"): respondList(exchange, target.resource)
        case (nil, "watch"): respondWatch(exchange, target.resource)
        case (let subresource?, _): respondSubresource(exchange, target.resource, subresource)
        default: respondWrite(exchange, target.resource)
        }
    }

    /// The resource and subresource of a path, when they exist in this shape.
    private func resolve(_ exchange: Exchange) -> (resource: ResourceSchema, subresource: SubresourceSchema?)? {
        let path = exchange.path
        guard let resource = exchange.schema.resource(GroupVersionResource(path.group, path.version, path.resource)),
            resource.isServed
        else { return nil }
        // A single namespaced object needs a namespace in its path, and a cluster-scoped resource must not have one.
        let hasWrongScope =
            resource.isNamespaced
            ? (path.scope == nil && !path.name.isEmpty && path.verb != "list" && path.verb != "watch")
            : path.isBelowNamespace
        // Reviews and bindings are only posted, so no path names one of them.
        if hasWrongScope || (!path.name.isEmpty && !resource.verbs.contains("get")) { return nil }
        // `path.rest` is the part after the subresource, which only `proxy` may have.
        if path.subresource.isEmpty { return (resource, nil) }
        guard let subresource = resource.subresource(path.subresource), path.rest.isEmpty || path.subresource == "proxy"
        else { return nil }
        return (resource, subresource)
    }

    /// Answers 404: with a Status for a built-in group, and in plain text otherwise, as kube-apiserver does.
    private func refuseUnknown(_ exchange: Exchange) {
        let path = exchange.path
        let isKnownGroup =
            path.group.isEmpty || exchange.schema.served.contains { $0.group == path.group && $0.custom == nil }
        if isKnownGroup { exchange.fail(Status.unknownResource()) } else { exchange.text(404, "404 page not found\n") }
    }
}
