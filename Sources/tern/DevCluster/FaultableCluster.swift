// The hosts of a development cluster as `tern fault` and `tern test` use them.
import Glibc
import Identity
import LocalHosts
import NetBalancer
import NetPKI
import System
import TestCluster

struct FaultableCluster: TestMasters {
    private static let restartMillisecondsMax: Int = 60_000
    let layout: Layout
    let authority: CertificateAuthority
    let administrator: ClientTLS

    init(_ layout: Layout) throws {
        let identity = try ClusterIdentity(directory: layout.pki)
        (self.layout, authority) = (layout, identity.clusterCA)
        administrator = try ClientTLS(
            trustRootsPEM: authority.certificatePEM,
            identity: try TLSIdentity(try identity.administratorCertificate(name: Administrator.name)))
    }

    /// A new cluster on loopback. Its ports are random too, because two of many directories may share their addresses.
    init(masters: Int, in directory: TestDirectory) throws {
        let port = Int.random(in: 2000..<2900) * 10
        guard var shape = ClusterShape(text: "loopback \(masters) 0 \(port) \(port + 1) \(port + 2)") else {
            throw CommandFailure("a cluster cannot have \(masters) masters")
        }
        let hosts = try Layout(baseDirectory: directory.path, shape: shape).masters
        try shape.avoidPorts { port in try hosts.contains { try PortHolder(host: $0.address, port: port) != nil } }
        let layout = try Layout(baseDirectory: directory.path, shape: shape)
        for folder in [layout.pki, layout.logs, layout.run] { try Files.makeDirectory(folder) }
        try Files.write(shape.text, to: layout.shapeFile)
        try self.init(layout)
    }

    var servers: [Backend] { layout.masters.map { Backend(host: $0.address, port: layout.apiPort) } }

    func log(of master: String) -> String { layout.log(master) }

    func kubeconfig(_ user: IssuedCertificate, port: Int) -> String {
        Kubeconfig.text(authorityPEM: authority.certificatePEM, user, server: "https://127.0.0.1:\(port)")
    }

    func erase() throws {
        // With its record of the last cluster, the identity would found no other.
        let record = "\(layout.pki)/cluster"
        if Files.exists(record) { try Files.remove(record) }
        for path in layout.masters.map(layout.data) + [layout.logs] where Files.exists(path) {
            try Files.removeTree(path)
        }
        try Files.makeDirectory(layout.logs)
    }

    func perform(_ action: HostAction, on name: String) async throws {
        guard let host = layout.host(name) else { throw CommandFailure("no host '\(name)'") }
        let process = HostProcess(layout: layout, host: host)
        switch action {
        case .start: try Cluster(layout: layout).startHost(host)
        case .freeze, .thaw: try process.setFrozen(action == .freeze)
        case .unplug, .plug: try Switch(layout: layout).setPort(host, up: action == .plug)
        case .restart: try await restart(process)
        case .kill:
            guard let pid = process.pid else { throw CommandFailure("\(name) does not run") }
            process.kill()
            // Reaps a host that this process has started.
            _ = Subprocess.hasEnded(pid)
        }
    }

    private func restart(_ process: HostProcess) async throws {
        guard let old = process.programPid, kill(old, SIGTERM) == 0 else {
            throw CommandFailure("\(process.host.name) does not run")
        }
        let deadline = monotonicMilliseconds() + Self.restartMillisecondsMax
        while process.programPid ?? old == old {
            guard monotonicMilliseconds() < deadline else {
                throw CommandFailure("\(process.host.name) does not restart")
            }
            try await Task.sleep(for: .milliseconds(50))
        }
    }
}
