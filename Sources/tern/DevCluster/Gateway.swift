// The gateway is the only process of the development cluster that runs in the machine's own network namespace. It
// balances 127.0.0.1:<port> over the masters, and gives the hosts an HTTP proxy for image pulls and a DNS server. It
// has sockets in two network namespaces: its own, and the switch's, which separate threads enter with `setns`. The
// machine's routes and firewall are not changed. For a cluster on loopback it only balances.
import CLinux
import DNSServer
import Glibc
import LocalHosts
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import NodeTrials
import Polling
import Program
import System

struct Gateway {
    static let firstPort = 16443
    /// How many ports are tried, from `firstPort` on.
    private static let portCount = 200
    static let name = "gateway"
    /// Every user can open this directory, and so lock it.
    private static let portLockPath: String = "/run"
    var layout: Layout
    var binary: String

    private var process: SupervisedProgram { SupervisedProgram(pidFile: layout.pidFile(Self.name)) }

    /// Starts the gateway unless it is running, and returns its port.
    func ensureRunning() throws -> Int {
        if let port = runningPort { return port }
        // Until this gateway listens, another cluster's would choose the same port.
        let lock = try Self.lockPorts()
        defer { close(lock) }
        let port = try freePort()
        try Files.write("\(port)\n", to: layout.portFile)
        try process.start(
            [binary, "gateway", "--clone", layout.baseDirectory, "--port", "\(port)"], log: layout.log(Self.name))
        _ = Wait(seconds: 10, every: .milliseconds(5)).blocking { acceptsConnections(port) || process.pid == nil }
        guard process.pid != nil, acceptsConnections(port) else {
            throw CommandFailure("the gateway did not start; see \(layout.log(Self.name))")
        }
        return port
    }

    /// Holds the lock until the returned descriptor is closed. The wait is limited, because any user may hold it.
    private static func lockPorts() throws -> Int32 {
        let lock = open(portLockPath, O_RDONLY | O_CLOEXEC)
        guard lock >= 0 else { throw FileError("open", portLockPath) }
        var code: Int32 = 0
        _ = Wait(seconds: 60, every: .milliseconds(10)).blocking {
            code = flock(lock, LOCK_EX | LOCK_NB) == 0 ? 0 : errno
            return code != EWOULDBLOCK
        }
        guard code == 0 else {
            close(lock)
            throw FileError("lock", portLockPath, code)
        }
        return lock
    }

    func stop() { process.stop(graceSeconds: 2) }

    /// The gateway's port; nil if it is not running.
    var runningPort: Int? { process.pid == nil ? nil : previousPort }

    private var previousPort: Int? {
        Result(catching: { try Files.text(layout.portFile) }).success.flatMap {
            Int($0.split(separator: "\n").first ?? "")
        }
    }

    /// The port used before when it is free, else the first free one from 16443.
    private func freePort() throws -> Int {
        if let previousPort, isFree(previousPort) { return previousPort }
        for port in Self.firstPort..<Self.firstPort + Self.portCount where isFree(port) { return port }
        throw CommandFailure("no free port from \(Self.firstPort) on 127.0.0.1")
    }

    private func isFree(_ port: Int) -> Bool {
        withLoopback(port) { descriptor, address, length in
            var enabled: Int32 = 1
            setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &enabled, socklen_t(MemoryLayout<Int32>.size))
            return bind(descriptor, address, length) == 0
        }
    }

    private func acceptsConnections(_ port: Int) -> Bool { withLoopback(port) { connect($0, $1, $2) == 0 } }

    /// Calls `body` with a new TCP socket and the address 127.0.0.1:`port`. Returns false if either cannot be made.
    private func withLoopback(_ port: Int, _ body: (Int32, UnsafePointer<sockaddr>, socklen_t) -> Bool) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        do {
            return try SocketAddress(ipAddress: "127.0.0.1", port: port).withSockAddr { address, length in
                body(descriptor, address, socklen_t(length))
            }
        } catch { return false }
    }
}

/// The servers of the gateway process.
package struct GatewayServer {
    package var layout: Layout
    package var port: Int
    /// The targets on this machine itself that the HTTP proxy may connect to: `host:port,...`.
    var egressExceptions: String
    package var logger: Logger

    package init(layout: Layout, port: Int, egressExceptions: String, logger: Logger) {
        (self.layout, self.port, self.egressExceptions, self.logger) = (layout, port, egressExceptions, logger)
    }

    package func run() async throws {
        let machineGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let targets = try EgressTargets(exceptions: egressExceptions)
        let switchGroup = try layout.switchGroup(or: machineGroup)
        let backends = layout.masters.map { Backend(host: $0.address, port: layout.apiPort) }
        // The client for the health probes also runs on the threads inside the switch's network namespace.
        let tls = try ClientTLS(trustRootsPEM: try PrivateFile.read("\(layout.pki)/ca.crt"))
        let probeClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: switchGroup, logger: logger)
        let probe = TermProbe(probeClient)
        let balancer = Balancer(
            backends: backends, listenGroup: machineGroup, connectGroup: switchGroup,
            probe: probe.check(_:within:), streams: probe.streams(at:), logger: logger)
        let proxy = EgressProxy(listenGroup: switchGroup, connectGroup: machineGroup, targets: targets, logger: logger)
        if !layout.isOnLoopback {
            try await proxy.listen(host: layout.gatewayAddress, port: layout.proxyPort)
            try await serveNames(on: switchGroup, forwardingOn: machineGroup)
        }
        _ = try await balancer.listen(host: "127.0.0.1", port: port)
        // Without the cluster's directory, no command could find this process and free its port.
        Task { [root = layout.root] in
            while Files.exists(root) { try await Task.sleep(for: .seconds(2)) }
            exit(0)
        }
        await Signals.wait()
        exit(0)
    }

    private func serveNames(
        on switchGroup: MultiThreadedEventLoopGroup, forwardingOn machineGroup: MultiThreadedEventLoopGroup
    ) async throws {
        // The DNS server only forwards to the name servers of the machine; its own zone is an empty placeholder.
        if let zone = Zone(domain: "tern.invalid") {
            let dns = DNSService(
                configuration: DNSConfiguration(host: layout.gatewayAddress, upstreams: []),
                zone: SharedZone(zone, isComplete: true), group: switchGroup,
                forwardGroup: machineGroup, logger: logger)
            // Fills in the upstream servers from the file, now and whenever it changes.
            let watch = NameServerWatch(file: "/etc/resolv.conf", own: [], dns: dns, logger: logger)
            watch.reload(ifChangedFrom: nil)
            try await dns.start()
            Task { await watch.run() }
        }
    }
}
