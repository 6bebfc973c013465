// Reads a webhook's kubeconfig: the server, and the master's token or certificate for it. Files are read at startup,
// except a token file, which is reread for each call because tokens rotate.
import Access
import Admin
import Machine
import NetHTTP
import NetPKI
import Operations
import Program
import Synchronization
import System

struct WebhookServer {
    let endpoint: HTTPEndpoint
    /// Path and query.
    let target: String
    let tls: ClientTLS?
    /// Returns the current bearer token; nil if the kubeconfig has none.
    let token: (@Sendable () -> String?)?

    init(kubeconfig path: String) throws {
        let folder = Files.parent(of: path)
        let context = try UserContext(files: [(folder: folder, content: try ConfigurationFile.read(path))])
        // `unread` names the kubeconfig's fields that Tern does not support; `program` is its `exec` plugin.
        let unsupportedFields = context.unread + (context.program == nil ? [] : ["exec"])
        guard unsupportedFields.isEmpty else {
            throw CommandFailure(
                "\(unsupportedFields.joined(separator: ", ")): use a token or a certificate, and no proxy")
        }
        guard let (endpoint, target) = HTTPEndpoint.parse(url: context.server) else {
            throw CommandFailure("the server is no URL: \(context.server)")
        }
        // Uses the HTTP proxy from the master's environment variables, if one applies to this server.
        self.endpoint = OutboundProxy.fromEnvironment.route(endpoint)
        self.target = target
        tls = endpoint.isSecure ? try Self.tls(context) : nil
        token = try context.token.map { try Self.token($0) }
    }

    private static func tls(_ context: UserContext) throws -> ClientTLS {
        var identity: TLSIdentity?
        if let certificate = context.certificate, let key = context.key {
            identity = try TLSIdentity(certificatePEM: try certificate.text(), keyPEM: try key.text())
        }
        return try ClientTLS(
            trustRootsPEM: try context.authority.map { try $0.text() }, identity: identity,
            serverName: context.serverName, skipsVerification: context.skipsVerification)
    }

    private static func token(_ source: UserContext.Source) throws -> @Sendable () -> String? {
        let initialToken = try source.text().filter { !$0.isWhitespace }
        guard case .file = source else { return { initialToken } }
        let cachedToken = CachedToken(initialToken)
        return { cachedToken.refreshed { try source.text().filter { !$0.isWhitespace } } }
    }
}

/// The last token read from a token file. It stays in use while the file is unreadable or empty.
private final class CachedToken: Sendable {
    private let token: Mutex<String>
    init(_ token: String) { self.token = Mutex(token) }

    func refreshed(_ read: () throws -> String) -> String {
        let result = Result { try read() }
        return token.withLock { token in
            if case .success(let new) = result, !new.isEmpty { token = new }
            return token
        }
    }
}
