// Connects to the cluster of a kubeconfig with the user's own credentials. A setting that Tern does not support is
// refused, because ignoring it could act with other rights or on another path than kubectl.
import API
import APIClient
import NetHTTP
import NetPKI
import Operations
import Program
import System

extension ClusterConnection {
    /// `kubeconfigs` are merged as kubectl merges them.
    init(kubeconfigs: [String], context name: String?) throws {
        let context = try UserContext(kubeconfigs: kubeconfigs, context: name)
        guard context.unread.isEmpty else {
            throw CommandFailure(
                "\(kubeconfigs.joined(separator: ":")) has settings that Tern does not support: "
                    + "\(context.unread.joined(separator: ", ")). Use a context without them, or 'kubectl proxy'")
        }
        guard let (endpoint, path) = HTTPEndpoint.parse(url: context.server) else {
            throw CommandFailure("the server in the kubeconfig is no URL: \(context.server)")
        }
        guard (context.certificate == nil) == (context.key == nil) else {
            throw CommandFailure(
                "\(kubeconfigs.joined(separator: ":")): the user needs both a client certificate and its key")
        }
        let plugin = try context.program.map { try ExecCredentialPlugin($0) }
        var identity = try plugin?.identity
        if let certificate = context.certificate, let key = context.key {
            identity = try TLSIdentity(certificatePEM: try certificate.text(), keyPEM: try key.text())
        }
        let authority = try context.authority?.text()
        var configuration = RESTClientConfiguration(
            servers: [context.server],
            tls: try ClientTLS(
                trustRootsPEM: authority, identity: identity, serverName: context.serverName,
                skipsVerification: context.skipsVerification))
        configuration.pathPrefix = path.hasSuffix("/") ? String(path.dropLast()) : path
        configuration.headers = context.impersonation
        if let plugin {
            configuration.bearerToken = { plugin.token }
        } else if let token = try context.token?.text().filter({ !$0.isWhitespace }) {
            configuration.bearerToken = { token }
        }
        try self.init(configuration, authorityPEM: authority ?? "", servers: [endpoint.authority])
        namespace = context.namespace
    }

    /// Reads a document. Throws the server's message if it refuses.
    package func read(_ target: String) async throws -> JSON {
        let response = try await client.raw("GET", target, headers: [("accept", "application/json")])
        guard response.status == 200 else {
            throw Status.failure(
                Status.reason(of: response.status),
                Self.message(response) ?? "\(servers[0]) answers \(response.status) to \(target)",
                code: response.status)
        }
        return try response.json
    }
}

extension UserContext {
    package init(kubeconfigs: [String], context name: String?) throws {
        let files = try kubeconfigs.map { path -> (folder: String, content: JSON) in
            let bytes = try Files.read(path)
            let folder = path.utf8.contains(UInt8(ascii: "/")) ? Files.parent(of: path) : "."
            do { return (folder, try YAML.parse(bytes)) } catch {
                throw CommandFailure("\(path) is no kubeconfig: \(error)")
            }
        }
        do { try self.init(files: files, context: name) } catch {
            throw CommandFailure("\(kubeconfigs.joined(separator: ":")): \(error)")
        }
    }
}

extension UserContext.Source {
    package func text() throws -> String {
        switch self {
        case .inline(let bytes): String(decoding: bytes, as: UTF8.self)
        case .file(let path): try SavedText.read(path)
        }
    }
}
