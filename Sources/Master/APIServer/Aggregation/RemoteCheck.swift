// Probes the server of an APIService: first checks its Service and endpoints, then requests its discovery document.
// Reasons and messages match kube-apiserver's.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

/// The reason why a server is not available.
struct RemoteCheckError: Error { var message: String }

struct RemoteCheck: Sendable {
    /// The content of an APIService's condition `Available`.
    struct Outcome: Hashable, Sendable {
        var isAvailable: Bool
        var reason: String
        var message: String
    }
    /// A server's resources and OpenAPI documents; see the properties of the same names in `RemoteVersion`.
    struct Discovered: Sendable {
        var rows: [JSON]
        var openAPIv3URL: String?
        var openAPIv2: RemoteDocument?
    }

    static let responseTimeout = TimeAmount.seconds(5)
    static let responseBytesMax = 4 << 20

    let services: ClusterServices
    let http: HTTPClient

    /// Whether the Service exists and has a ready endpoint.
    func checkEndpoints(_ api: RemoteAPI, _ reader: ViewReader) -> Outcome {
        let (name, namespace) = (api.backend.service, api.backend.namespace)
        func failed(_ reason: String, _ message: String) -> Outcome {
            Outcome(isAvailable: false, reason: reason, message: message)
        }
        let serviceName = "service/\(name) in \(Go.quote(namespace))"
        guard let service = reader.get(.services, namespace: namespace, name: name) else {
            return failed("ServiceNotFound", "\(serviceName) is not present")
        }
        let passed = Outcome(isAvailable: true, reason: "Passed", message: "all checks passed")
        let serviceType = service["spec", "type"]?.string ?? "ClusterIP"
        // As in kube-apiserver, only the endpoints of a ClusterIP Service are checked.
        if serviceType != "ClusterIP" { return passed }
        let port = service["spec", "ports"]?.elements.first { $0["port"]?.int == Int64(api.backend.port) }
        guard let port else {
            return failed("ServicePortError", "\(serviceName) is not listening on port \(api.backend.port)")
        }
        let slices = ClusterServices.slices(of: name, namespace, reader)
        if slices.isEmpty { return failed("EndpointsNotFound", "cannot find endpointslices for \(serviceName)") }
        let portName = port["name"]?.string ?? ""
        return !ClusterServices.choice(of: service, portName: portName, reader).backends.isEmpty
            ? passed
            : failed(
                "MissingEndpoints",
                "endpointslices for \(serviceName) have no addresses with port name \(Go.quote(portName))"
            )
    }

    /// Fetches the resources of an aggregated server's version. `previous` is the last result; an unchanged document
    /// is not fetched again.
    func fetchDiscovery(
        _ api: RemoteAPI, _ previous: RemoteVersion, _ view: KVView
    ) async throws(RemoteCheckError) -> Discovered {
        let (endpoint, rows) = try await firstAnswer(api, view).get()
        let index = await optionalDocument(api, "/openapi/v3", endpoint)
        let openAPIv3URL = index?["paths", "apis/\(api.group)/\(api.version)"]?["serverRelativeURL"]?.string
        // The v3 URL contains a hash, so the same URL means that the schemas have not changed.
        let isUnchanged = openAPIv3URL != nil && openAPIv3URL == previous.openAPIv3URL
        var openAPIv2 = isUnchanged ? previous.openAPIv2 : nil
        if openAPIv2 == nil {
            openAPIv2 = await optionalDocument(api, "/openapi/v2", endpoint).map { RemoteDocument($0, below: api.path) }
        }
        return Discovered(rows: rows, openAPIv3URL: openAPIv3URL, openAPIv2: openAPIv2)
    }

    private typealias Answer = Result<(endpoint: HTTPEndpoint, rows: [JSON]), RemoteCheckError>

    /// Asks several servers at once for their resources. As in kube-apiserver, one answer is enough.
    private func firstAnswer(_ api: RemoteAPI, _ view: KVView) async -> Answer {
        let (reader, backend) = (services.objects.reader(view), api.backend)
        let choice: EndpointChoice
        do throws(StatusError) {
            choice = try services.choice(
                namespace: backend.namespace, name: backend.service, port: backend.port, reader)
        } catch { return .failure(Self.failure(api, api.path, error.message)) }
        let endpoints = choice.backends.map { server in
            var single = choice
            single.backends = [server]
            let host = "\(backend.service).\(backend.namespace).svc"
            return services.endpoint(host, backend.port, isSecure: true, single, reader)
        }
        return await withTaskGroup(of: Answer.self) { group in
            defer { group.cancelAll() }
            for endpoint in endpoints { group.addTask { await resources(api, at: endpoint) } }
            // The least message is chosen, so that the condition is not written anew after each check.
            var failures: [RemoteCheckError] = []
            for await answer in group {
                guard case .failure(let error) = answer else { return answer }
                failures.append(error)
            }
            return .failure(failures.min { $0.message < $1.message } ?? Self.failure(api, api.path, "no endpoints"))
        }
    }

    private func resources(_ api: RemoteAPI, at endpoint: HTTPEndpoint) async -> Answer {
        do throws(RemoteCheckError) {
            guard let rows = try await get(api, api.path, endpoint)["resources"]?.array else {
                throw RemoteCheckError(message: "failing or missing response from \(api.path): no list of resources")
            }
            return .success((endpoint, rows))
        } catch { return .failure(error) }
    }

    /// Fetches a JSON document from an aggregated API server; nil if the request fails.
    private func optionalDocument(_ api: RemoteAPI, _ path: String, _ endpoint: HTTPEndpoint) async -> JSON? {
        do throws(RemoteCheckError) { return try await get(api, path, endpoint) } catch { return nil }
    }

    private static func failure(_ api: RemoteAPI, _ path: String, _ message: String) -> RemoteCheckError {
        RemoteCheckError(
            message:
                "failing or missing response from https://\(api.backend.service).\(api.backend.namespace).svc"
                + ":\(api.backend.port)\(path): \(message)")
    }

    /// Fetches a JSON document as the user `system:kube-aggregator`.
    private func get(
        _ api: RemoteAPI, _ path: String, _ endpoint: HTTPEndpoint
    ) async throws(RemoteCheckError) -> JSON {
        func failed(_ message: String) -> RemoteCheckError { Self.failure(api, path, message) }
        let user = UserInfo(name: "system:kube-aggregator", groups: ["system:masters"])
        var request = HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: path,
            headers: [("accept", "application/json")] + RemoteUser.headers(user), timeout: Self.responseTimeout)
        request.responseBytesMax = Self.responseBytesMax
        do { request.tls = try api.tls.get() } catch { throw failed("\(error)") }
        let response: HTTPClientResponse
        do { response = try await http.send(request) } catch { throw failed("\(error)") }
        guard (200..<300).contains(response.status) else { throw failed("bad status: \(response.status)") }
        guard let json = Wire.parse(response.body) else { throw failed("the response is not JSON") }
        return json
    }
}

/// Builds the `X-Remote-*` headers that identify the user to an aggregated API server. That server trusts them because
/// the master presents the front-proxy client certificate.
enum RemoteUser {
    static func headers(_ user: UserInfo) -> [(String, String)] {
        var headers = [("x-remote-user", user.name)]
        if !user.uid.isEmpty { headers.append(("x-remote-uid", user.uid)) }
        headers += user.groups.map { ("x-remote-group", $0) }
        for (key, values) in user.extra.sorted(by: { $0.key < $1.key }) {
            // Encodes characters that header names cannot contain.
            let name = "x-remote-extra-" + percentEncode(key.lowercased(), keeping: "!#$&'*+^`|")
            headers += values.map { (name, $0) }
        }
        return headers
    }
}
