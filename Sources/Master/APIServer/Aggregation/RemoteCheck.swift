// Probes the server of an APIService: first checks its Service and endpoints, then requests its discovery document.
// Reasons and messages match kube-apiserver's.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

/// The reason why a server is not available.
struct RemoteCheckError: Error { var why: String }

struct RemoteCheck: Sendable {
    struct Outcome: Hashable, Sendable {
        var isAvailable: Bool
        var reason: String
        var message: String
    }
    struct Found: Sendable {
        var rows: [JSON]
        var openAPI: String?
        var older: RemoteDocument?
    }

    static let answerTime = TimeAmount.seconds(5)
    static let answerBytesMax = 4 << 20

    let services: ClusterServices
    let http: HTTPClient

    /// Whether the Service exists and has a ready endpoint.
    func presence(_ api: RemoteAPI, _ reader: ViewReader) -> Outcome {
        let (name, namespace) = (api.backend.service, api.backend.namespace)
        func failed(_ reason: String, _ message: String) -> Outcome {
            Outcome(isAvailable: false, reason: reason, message: message)
        }
        let place = "service/\(name) in \(Go.quote(namespace))"
        guard let service = reader.get(.services, namespace: namespace, name: name) else {
            return failed("ServiceNotFound", "\(place) is not present")
        }
        let passed = Outcome(isAvailable: true, reason: "Passed", message: "all checks passed")
        if service["spec", "type"]?.string ?? "ClusterIP" != "ClusterIP" { return passed }
        let port = service["spec", "ports"]?.elements.first { $0["port"]?.int == Int64(api.backend.port) }
        guard let port else {
            return failed("ServicePortError", "\(place) is not listening on port \(api.backend.port)")
        }
        let slices = ClusterServices.slices(of: name, namespace, reader)
        if slices.isEmpty { return failed("EndpointsNotFound", "cannot find endpointslices for \(place)") }
        var chance = SystemRandomNumberGenerator()
        let portName = port["name"]?.string ?? ""
        let found = EndpointChoice.choose(slices, portName: portName, service, using: &chance) { _ in true }
        return found != nil
            ? passed
            : failed(
                "MissingEndpoints", "endpointslices for \(place) have no addresses with port name \(Go.quote(portName))"
            )
    }

    /// Fetches the resources of an aggregated server's version. `known` is the previous result; an unchanged document
    /// is not fetched again.
    func ask(_ api: RemoteAPI, _ known: RemoteVersion, _ view: KVView) async throws(RemoteCheckError) -> Found {
        let list = try await get(api, api.path, view)
        guard let rows = list["resources"]?.array else {
            throw RemoteCheckError(why: "failing or missing response from \(api.path): no list of resources")
        }
        let index = await document(api, "/openapi/v3", view)
        let openAPI = index?["paths", "apis/\(api.group)/\(api.version)"]?["serverRelativeURL"]?.string
        var older = openAPI == nil || openAPI != known.openAPI ? nil : known.older
        if older == nil {
            older = await document(api, "/openapi/v2", view).map { RemoteDocument($0, below: api.path) }
        }
        return Found(rows: rows, openAPI: openAPI, older: older)
    }

    /// Fetches a JSON document from an aggregated API server; nil if the request fails.
    private func document(_ api: RemoteAPI, _ path: String, _ view: KVView) async -> JSON? {
        do throws(RemoteCheckError) { return try await get(api, path, view) } catch { return nil }
    }

    private func get(_ api: RemoteAPI, _ path: String, _ view: KVView) async throws(RemoteCheckError) -> JSON {
        func failed(_ why: String) -> RemoteCheckError {
            RemoteCheckError(
                why:
                    "failing or missing response from https://\(api.backend.service).\(api.backend.namespace).svc"
                    + ":\(api.backend.port)\(path): \(why)"
            )
        }
        let endpoint: HTTPEndpoint
        do throws(StatusError) {
            endpoint = try services.endpoint(
                namespace: api.backend.namespace, name: api.backend.service, port: api.backend.port, view: view)
        } catch { throw failed(error.message) }
        let user = UserInfo(name: "system:kube-aggregator", groups: ["system:masters"])
        var request = HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: path,
            headers: [("accept", "application/json")] + RemoteUser.headers(user), timeout: Self.answerTime)
        request.responseBytesMax = Self.answerBytesMax
        do { request.tls = try api.tls.get() } catch { throw failed("\(error)") }
        let answer: HTTPClientResponse
        do { answer = try await http.send(request) } catch { throw failed("\(error)") }
        guard (200..<300).contains(answer.status) else { throw failed("bad status: \(answer.status)") }
        guard let tree = Wire.parse(answer.body) else { throw failed("the answer is no JSON") }
        return tree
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
