// Serves non-resource paths: discovery, version, health, metrics, OpenAPI and OpenID. Unknown paths get a plain-text
// 404, as in kube-apiserver.
import API
import Access
import KVReplica
import NIOCore
import NIOPosix
import NetHTTP
import Objects

extension APIServer {
    func respondNonResource(_ exchange: Exchange, isDraining: Bool, _ health: HealthChecks) {
        let path = exchange.path.path
        let trimmed = path.count > 1 && path.hasSuffix("/") ? String(path.dropLast()) : path
        if health.respond(exchange, isDraining: isDraining) { return }
        guard ["GET", "HEAD"].contains(exchange.request.method) else { return exchange.fail(Status.methodNotAllowed()) }
        // The dashboard. Like `health.respond`, the call returns true if it takes the request.
        if respondPage(exchange, trimmed) { return }
        switch trimmed {
        case "/api", "/apis": return respondDiscovery(exchange, trimmed)
        case "/metrics": return respondMetrics(exchange)
        case "/metrics/slis":
            return exchange.send(200, MetricsRegistry.contentType, ByteBuffer(string: health.results.registry.render()))
        case "/.well-known/openid-configuration":
            return exchange.json(
                200, policy.reviews.openIDConfiguration(), more: [("cache-control", "public, max-age=3600")])
        case "/openid/v1/jwks":
            let body = Wire.buffer(policy.reviews.openIDKeys())
            return exchange.send(
                200, "application/jwk-set+json", body, more: [("cache-control", "public, max-age=3600")])
        default: break
        }
        if trimmed.hasPrefix(bytes: "/openapi/") { return respondOpenAPI(exchange, trimmed) }
        if let flowControl, trimmed.hasPrefix(FlowPages.root) {
            let showsDetails = !(exchange.query("includeRequestDetails") ?? "").isEmpty
            if let page = FlowPages.page(trimmed, flowControl, showsDetails: showsDetails) {
                return exchange.text(200, page)
            }
        }
        respondDocument(exchange, trimmed)
    }

    private func respondDocument(_ exchange: Exchange, _ path: String) {
        guard let json = document(at: path, exchange.catalogue.discovery) else {
            if isVersioned(path, exchange.catalogue.discovery) { return exchange.fail(Status.unknownResource()) }
            return exchange.text(404, "404 page not found\n")
        }
        do {
            try exchange.negotiateDocument(accept: exchange.request.header("accept"))
            exchange.json(200, json)
        } catch {
            exchange.fail(Refusals.notAcceptable(error))
        }
    }

    private func document(at path: String, _ discovery: Discovery) -> JSON? {
        switch path {
        case "/version": return versionInfo
        case "/": return discovery.paths()
        default: break
        }
        let parts = path.split(byte: "/", omittingEmptySubsequences: false).dropFirst().map(String.init)
        switch (parts.first, parts.count) {
        case ("api", 2): return discovery.resourceList("", parts[1])
        case ("apis", 2): return discovery.group(parts[1])
        case ("apis", 3): return discovery.resourceList(parts[1], parts[2])
        default: return nil
        }
    }

    /// Whether an unknown path is below `/api` or a known group. Such a path gets a Status as its 404; others get plain
    /// text.
    private func isVersioned(_ path: String, _ discovery: Discovery) -> Bool {
        let parts = path.split(byte: "/").map(String.init)
        guard let root = parts.first else { return false }
        if root == "api" { return true }
        return root == "apis" && parts.count > 2 && discovery.groupsByName[parts[1]] != nil
    }

    private var versionInfo: JSON {
        let build = configuration.build
        return [
            "major": "1", "minor": "36", "emulationMajor": "1", "emulationMinor": "36", "minCompatibilityMajor": "1",
            "minCompatibilityMinor": "35", "gitVersion": .string(configuration.gitVersion),
            "gitCommit": .string(build?.commit ?? ""), "gitTreeState": .string(build?.treeState.rawValue ?? ""),
            "buildDate": .string(Timestamp.text(build?.seconds ?? 0)), "goVersion": "go1.24", "compiler": "swift",
            "platform": .string(ProgramBuild.platform)
        ]
    }

    private func respondMetrics(_ exchange: Exchange) {
        metrics.registry.renderInBackground(then: {
            exchange.send(200, MetricsRegistry.contentType, ByteBuffer(string: $0))
        })
    }

    /// The first supported clause of Accept decides: aggregated v2, v2beta1, or the legacy lists.
    private func respondDiscovery(_ exchange: Exchange, _ root: String) {
        let discovery = exchange.catalogue.discovery
        let accept = exchange.request.header("accept") ?? ""
        for clause in MediaType.clauses(accept) where clause.type == "application/json" {
            guard clause.parameters["as"] == "APIGroupDiscoveryList", clause.parameters["g"] == "apidiscovery.k8s.io",
                let version = clause.parameters["v"], let body = discovery.document(root, version)
            else {
                // Plain JSON selects the legacy lists below. A clause with an unsupported `as` is skipped.
                if clause.parameters["as"] == nil { break } else { continue }
            }
            let headers = [("etag", discovery.etag), ("vary", "Accept"), ("cache-control", "public")]
            let type = "application/json;g=apidiscovery.k8s.io;v=\(version);as=APIGroupDiscoveryList"
            if exchange.request.header("if-none-match") == discovery.etag {
                return exchange.send(304, type, ByteBuffer(), more: headers)
            }
            return exchange.send(200, type, body, more: headers)
        }
        do {
            try exchange.negotiateDocument(accept: accept)
            exchange.json(200, root == "/apis" ? discovery.groupList() : legacyVersions(exchange))
        } catch {
            exchange.fail(Refusals.notAcceptable(error))
        }
    }

    private func legacyVersions(_ exchange: Exchange) -> JSON {
        [
            "kind": "APIVersions", "versions": ["v1"],
            "serverAddressByClientCIDRs": [
                ["clientCIDR": "0.0.0.0/0", "serverAddress": .string(exchange.request.header("host") ?? "")]
            ]
        ]
    }

    private func respondOpenAPI(_ exchange: Exchange, _ path: String) {
        if path == "/openapi/v2" { return respondOpenAPIv2(exchange) }
        let accept = exchange.request.header("accept") ?? ""
        let isProtobufOnly = accept.contains("protobuf") && !accept.contains("json") && !accept.contains("*/*")
        if isProtobufOnly { return exchange.fail(Refusals.notAcceptable(.noMediaType)) }
        switch path {
        case "/openapi/v3": exchange.send(200, "application/json", exchange.catalogue.openAPI.index)
        default:
            let name = String(path.dropFirst("/openapi/v3/".count))
            if !respondRemoteOpenAPI(exchange, name) { respondOpenAPIDocument(exchange, name) }
        }
    }

    /// Serves the OpenAPI v2 document, in the first format of the Accept header that this server supports.
    private func respondOpenAPIv2(_ exchange: Exchange) {
        let openAPI = exchange.catalogue.openAPI
        let etag = "\"\(openAPI.hash)\""
        let headers = [("etag", etag), ("vary", "Accept")]
        for clause in MediaType.clauses(exchange.request.header("accept") ?? "*/*") {
            let isProtobuf = [OpenAPIv2Protobuf.requestedContentType, OpenAPIv2Protobuf.contentType].contains(
                clause.type)
            guard isProtobuf || Encoding(mediaType: clause.type) == .json else { continue }
            let type = isProtobuf ? OpenAPIv2Protobuf.contentType : Encoding.json.contentType
            if exchange.request.header("if-none-match") == etag {
                return exchange.send(304, type, ByteBuffer(), more: headers)
            }
            if let cached = openAPI.cachedV2(protobuf: isProtobuf) {
                return exchange.send(200, type, cached, more: headers)
            }
            // Building the document takes too long for an event loop.
            return BulkWork.threads.submit { _ in
                exchange.send(200, type, openAPI.v2(protobuf: isProtobuf), more: headers)
            }
        }
        exchange.fail(Refusals.notAcceptable(.noMediaType))
    }

    private func respondOpenAPIDocument(_ exchange: Exchange, _ name: String) {
        let openAPI = exchange.catalogue.openAPI
        guard let body = openAPI.document(name), let current = openAPI.hash(name) else {
            return exchange.text(404, "404 page not found\n")
        }
        let etag = "\"\(current)\""
        var headers = [("etag", etag), ("vary", "Accept")]
        // A URL with the current hash may be cached forever; one with an old hash redirects to it.
        if let hash = exchange.query("hash") {
            if hash != current {
                return exchange.send(301, "text/plain", ByteBuffer(), more: [("location", openAPI.url(name))])
            }
            headers.append(("cache-control", "public, immutable"))
        }
        if exchange.request.header("if-none-match") == etag {
            return exchange.send(304, "application/json", ByteBuffer(), more: headers)
        }
        exchange.send(200, "application/json", body, more: headers)
    }
}
