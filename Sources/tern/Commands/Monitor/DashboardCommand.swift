// `tern dashboard`: serves the masters' dashboard to browsers on this machine, with the kubeconfig's credentials.
import ArgumentParser
import Crypto
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Operations

struct DashboardCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dashboard", abstract: "Show the cluster in a browser: prints a URL, and serves it until Ctrl-C.",
        discussion: """
            The page shows masters, nodes, workloads, pods, events and logs. It only reads, as the user of the \
            kubeconfig. The URL contains a key, which gives anyone the same read access. From another machine: ssh -L \
            8765:127.0.0.1:8765 HOST.
            """)
    @Option(help: "The port on 127.0.0.1; 0: a free one. [default: 8765, or a free one when it is taken]")
    var port: Int?
    @OptionGroup var cluster: UserClusterArguments

    static let defaultPort = 8765

    func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        let connection = try cluster.open()
        // Fails early if the cluster is unreachable or the user may not read the dashboard.
        _ = try await connection.read("/dashboard/masters")
        // A random access key in hexadecimal. Browsers must present it, so that other local users cannot use the proxy.
        let key = SymmetricKey(size: .bits128).withUnsafeBytes { bytes in
            bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        }
        let service = DashboardProxy(gate: DashboardGate(key: key), cluster: connection)
        let (server, boundPort) = try await Self.listen(port.map { [$0] } ?? [Self.defaultPort, 0], service)
        printLine("http://127.0.0.1:\(boundPort)/?key=\(key)")
        await Signals.wait()
        await server.stop(grace: .milliseconds(100))
        Glibc.exit(0)
    }

    /// Listens on the first port that is free.
    private static func listen(_ ports: [Int], _ service: DashboardProxy) async throws -> (HTTPServer, Int) {
        var lastError = ""
        for port in ports {
            let server = HTTPServer(
                configuration: HTTPServerConfiguration(host: "127.0.0.1", port: port), service: service,
                group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "dashboard"))
            do { return (server, try await server.start()) } catch { lastError = "\(error)" }
        }
        throw CommandFailure(lastError)
    }
}
