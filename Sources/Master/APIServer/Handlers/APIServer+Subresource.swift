// Subresources: status, scale and other views of the object; actions; and the streams that kubelets serve.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    func respondSubresource(_ exchange: Exchange, _ resource: ResourceSchema, _ subresource: SubresourceSchema) {
        let verb = exchange.path.verb
        guard subresource.verbs.contains(verb), !exchange.path.name.isEmpty, exchange.request.method != "HEAD" else {
            return exchange.fail(Status.methodNotAllowed())
        }
        if resource.resource == .pods, ["log", "exec", "attach", "portforward"].contains(subresource.name) {
            return respondKubelet(exchange, resource, subresource)
        }
        switch verb {
        case "get": getSubresource(exchange, resource, subresource)
        // An action: a binding, an eviction or a token request.
        case "create":
            runWrite(exchange) { [self] () throws(StatusError) in
                var call = try writeCall(exchange, resource)
                let decoded = try decodePosted(exchange, subresource)
                call.warnings += decoded.warnings
                answer(exchange, call, try await objects.post(call, subresource: subresource.name, decoded.object))
            }
        // An update or a patch.
        default:
            runWrite(exchange) { [self] () throws(StatusError) in
                let call = try writeCall(exchange, resource)
                if verb == "patch" { return try await answerPatch(exchange, call) }
                let decoder = try decoder(exchange)
                let raw = try decoder.parse(
                    exchange.request.body, contentType: exchange.request.header("content-type"),
                    expected: subresource.kind)
                answer(exchange, call, try await objects.replace(call, raw, decoder))
            }
        }
    }

    /// Answers with the scale of a custom resource that a conversion webhook must convert first.
    private func answerConvertedScale(_ exchange: Exchange, _ resource: ResourceSchema, _ view: KVView) {
        run(exchange) { [self] () throws(StatusError) in
            let call = try writeCall(exchange, resource)
            try await objects.convertStoredObject(call, view)
            guard let kv = view.get(call.key), let object = try objects.storedObject(kv, call) else {
                throw Status.notFound(resource.resource, exchange.path.name)
            }
            answerScale(exchange, Scale.of(object, resource))
        }
    }

    private func answerScale(_ exchange: Exchange, _ scale: JSON) {
        guard case .table(let version) = exchange.representation.form else { return exchange.json(200, scale) }
        exchange.json(200, Scale.table(scale, version: version, now: exchange.renderer.now(), rows: exchange.rows))
    }

    private func decodePosted(
        _ exchange: Exchange, _ subresource: SubresourceSchema
    ) throws(StatusError)
        -> BodyDecoder.Decoded
    {
        let kind = subresource.kind
        let alternativeKinds = kind.kind == "Eviction" ? [GroupVersionKind("policy", "v1beta1", "Eviction")] : []
        return try decoder(exchange).decode(
            exchange.request.body, contentType: exchange.request.header("content-type"), as: kind,
            others: alternativeKinds)
    }

    private func getSubresource(_ exchange: Exchange, _ resource: ResourceSchema, _ subresource: SubresourceSchema) {
        // A GET of any other subresource, such as `status`, returns the whole object.
        if subresource.name != "scale" { return respondGet(exchange, resource) }
        read(exchange, .linearizable) { [self] outcome in
            switch outcome {
            case .failure(let error): exchange.fail(error)
            case .success(let read):
                if resource.custom?.traits.webhook != nil { return answerConvertedScale(exchange, resource, read.view) }
                guard
                    let object = objects.reader(read.view).get(
                        resource.resource, namespace: exchange.path.scope, name: exchange.path.name)
                else {
                    return exchange.fail(Status.notFound(resource.resource, exchange.path.name))
                }
                answerScale(exchange, Scale.of(object, resource))
            }
        }
    }
}
