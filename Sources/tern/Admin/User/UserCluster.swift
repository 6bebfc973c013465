// Connects to the cluster in the user's kubeconfig, with the user's own credentials. It serves commands that anyone
// with API access may run, on any machine.
import API
import APIClient
import ArgumentParser
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Operations
import System

struct UserClusterArguments: ParsableArguments {
    @Option(
        help: """
            The kubeconfig file. [default: $KUBECONFIG, else the first that exists of: the development cluster's \
            ('tern up'), ~/.kube/config, /etc/tern/kubeconfig]
            """)
    var kubeconfig: String?
    @Option(help: "A context of the kubeconfig. [default: its current one]")
    var context: String?

    func open() throws -> UserCluster { try UserCluster(try selectedContext()) }

    /// Whether the kubeconfig belongs to a development cluster (one that `tern up` wrote) or to real machines.
    func clusterKind() throws -> RunEnvironment {
        let isDevelopment = try kubeconfigPaths().allSatisfy { ("/" + $0).hasSuffix("/.tern/kubeconfig") }
        return isDevelopment ? .development : .machines
    }

    private func selectedContext() throws -> UserContext {
        let files = try kubeconfigPaths().filter(Files.exists).map { path in
            (folder: Files.parent(of: path), content: try YAML.parse(try Files.read(path)))
        }
        guard !files.isEmpty else {
            throw CommandFailure("there is no kubeconfig: name one with --kubeconfig, or set KUBECONFIG")
        }
        return try UserContext(files: files, context: context)
    }

    /// The files to merge: `--kubeconfig`, else those in `$KUBECONFIG`, else the first default location that exists.
    private func kubeconfigPaths() throws -> [String] {
        if let kubeconfig {
            guard Files.exists(kubeconfig) else { throw CommandFailure("\(kubeconfig) is not there") }
            return [kubeconfig]
        }
        if let list = environmentVariable("KUBECONFIG"), !list.isEmpty {
            return list.split(separator: ":").map(String.init)
        }
        var candidates: [String] = []
        if case .success(let layout) = Result(catching: { try Layout.current() }) {
            candidates.append(layout.kubeconfig)
        }
        if let home = environmentVariable("HOME") { candidates.append("\(home)/.kube/config") }
        candidates.append("/etc/tern/kubeconfig")
        return Array(candidates.filter(Files.exists).prefix(1))
    }

    private func environmentVariable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }
}

/// A connection to the API as the user.
struct UserCluster: Sendable {
    let http: HTTPClient
    /// The default namespace of the kubeconfig's context.
    let namespace: String
    private let endpoint: HTTPEndpoint
    /// The prefix of every path, if the API is behind a gateway.
    private let prefix: String

    init(_ context: UserContext) throws {
        guard let (endpoint, path) = HTTPEndpoint.parse(url: context.server) else {
            throw CommandFailure("the server in the kubeconfig is no URL: \(context.server)")
        }
        self.endpoint = endpoint
        prefix = path.hasSuffix("/") ? String(path.dropLast()) : path
        namespace = context.namespace
        // `program` is the kubeconfig's `exec` credential plugin, and `authority` below is its CA certificate.
        let plugin = try context.program.map { try ExecCredentialPlugin($0) }
        var identity = try plugin?.identity
        if let certificate = context.certificate, let key = context.key {
            identity = try TLSIdentity(certificatePEM: try Self.text(certificate), keyPEM: try Self.text(key))
        }
        let authority = try context.authority.map { try Self.text($0) }
        let tls = try ClientTLS(
            trustRootsPEM: authority, identity: identity, serverName: context.serverName,
            skipsVerification: context.skipsVerification)
        var settings = HTTPClientConfiguration(tls: tls)
        if let plugin {
            settings.bearerToken = { plugin.token }
        } else if let source = context.token {
            let token = try Self.text(source).filter { !$0.isWhitespace }
            settings.bearerToken = { token }
        }
        var logger = Logger(label: "tern", factory: { StreamLogHandler.standardError(label: $0) })
        logger.logLevel = .error
        http = HTTPClient(configuration: settings, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
    }

    private static func text(_ source: UserContext.Source) throws -> String {
        switch source {
        case .inline(let bytes): String(decoding: bytes, as: UTF8.self)
        case .file(let path): try Files.text(path)
        }
    }

    /// A GET request for `target`, which is an API path with its query.
    func request(_ target: String, headers: [(String, String)] = []) -> HTTPClientRequest {
        HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: prefix + target, headers: headers, timeout: .seconds(30))
    }

    /// Reads an API object. Throws the server's message if it refuses.
    func read(_ target: String) async throws -> JSON {
        let response: HTTPClientResponse
        do { response = try await http.send(request(target, headers: [("accept", "application/json")])) } catch {
            throw CommandFailure("\(endpoint.authority) does not answer: \(error)")
        }
        let json = Result { try JSON.parse(Array(response.body.readableBytesView)) }.success
        if response.status == 200, let json { return json }
        throw CommandFailure(json?["message"]?.string ?? "the server answers \(response.status)")
    }
}
