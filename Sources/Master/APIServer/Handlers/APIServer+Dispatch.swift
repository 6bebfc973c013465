// Routes an authorized request to its handler.
import API
import Access
import NetHTTP
import Objects
import Synchronization

extension APIServer {
    func dispatch(_ given: Exchange) {
        if given.path.path.hasPrefix("/apis/"), respondRemote(given) || respondUsage(given) { return }
        guard given.path.isResource else {
            return respondNonResource(given, isDraining: draining.load(ordering: .acquiring), health)
        }
        guard let found = resolve(given) else { return resolveAgain(given) }
        dispatch(given, found)
    }

    /// Another master may just have created this CRD. So before it answers "not found", this master catches up with the
    /// leader and resolves the path again.
    private func resolveAgain(_ given: Exchange) {
        guard given.path.group.contains(".") else { return refuseUnknown(given) }
        read(given, .linearizable) { [self] outcome in
            var exchange = given
            exchange.catalogue = catalogue.current
            exchange.renderer = Renderer(schema: exchange.schema, now: given.renderer.now)
            guard case .success = outcome, let found = resolve(exchange) else { return refuseUnknown(exchange) }
            dispatch(exchange, found)
        }
    }

    private func dispatch(
        _ given: Exchange, _ found: (resource: ResourceSchema, subresource: SubresourceSchema?)
    ) {
        if let proxy = found.subresource, proxy.name == "proxy" { return respondProxy(given, found.resource, proxy) }
        var exchange = given
        exchange.warnings = Exchange.deprecations(found.resource)
        do {
            let pretty = exchange.representation.isPretty
            exchange.representation = try Representation.negotiate(
                accept: exchange.request.header("accept"), allowsForms: found.resource.verbs.contains("get"))
            if pretty { exchange.representation.isPretty = true }
        } catch {
            return exchange.fail(Refusals.notAcceptable(error, streams: ["list", "watch"].contains(exchange.path.verb)))
        }
        if let refusal = Refusals.badRows(exchange) { return exchange.fail(refusal) }
        if found.resource.custom != nil, found.subresource?.name != "scale",
            exchange.representation.encoding == .protobuf, exchange.representation.form == .object
        {
            return exchange.fail(Refusals.noProtobuf)
        }
        if found.resource.kind == ComponentHealth.kind { return respondComponents(exchange, found.resource) }
        switch (found.subresource, exchange.path.verb) {
        case (nil, "get"): respondGet(exchange, found.resource)
        case (nil, "list"): respondList(exchange, found.resource)
        case (nil, "watch"): respondWatch(exchange, found.resource)
        case (let subresource?, _): respondSubresource(exchange, found.resource, subresource)
        default: respondWrite(exchange, found.resource)
        }
    }

    /// The resource and subresource of a path, when they exist in this shape.
    private func resolve(_ exchange: Exchange) -> (resource: ResourceSchema, subresource: SubresourceSchema?)? {
        let path = exchange.path
        guard let resource = exchange.schema.resource(GroupVersionResource(path.group, path.version, path.resource)),
            resource.isServed
        else { return nil }
        if resource.isNamespaced
            ? (path.scope == nil && !path.name.isEmpty && path.verb != "list" && path.verb != "watch")
            : path.isBelowNamespace
        {
            return nil
        }
        if path.subresource.isEmpty { return (resource, nil) }
        guard let subresource = resource.subresource(path.subresource), path.rest.isEmpty || path.subresource == "proxy"
        else { return nil }
        return (resource, subresource)
    }

    private func refuseUnknown(_ exchange: Exchange) {
        let path = exchange.path
        let isKnownGroup =
            path.group.isEmpty || exchange.schema.served.contains { $0.group == path.group && $0.custom == nil }
        if isKnownGroup { exchange.fail(Status.unknownResource()) } else { exchange.text(404, "404 page not found\n") }
    }
}
