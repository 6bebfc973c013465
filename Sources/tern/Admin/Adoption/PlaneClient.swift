// Reaches the API and the store of one control-plane machine, whether kubeadm's components or a master run there. Both
// have the same ports and trust the same CAs.
import API
import APIClient
import Adoption
import Glibc
import KVCore
import KVEtcd
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Polling
import Program
import System

final class PlaneClient {
    enum Plane: String { case kubernetes = "kubeadm's control plane", tern = "Tern" }

    typealias Member = StoreClient.Member

    private static let lookTimeout: TimeAmount = .seconds(5)
    let machine: ControlMachine
    let api: RESTClient
    private let http: HTTPClient
    private let endpoint: HTTPEndpoint
    private let storeTLS: ClientTLS

    /// `pki` is kubeadm's directory.
    init(_ machine: ControlMachine, port: Int, pki: String) throws {
        func tls(_ name: String, _ groups: [String], alpn: [String]) throws -> ClientTLS {
            let authority: CertificateAuthority = try CertificateAuthority(
                certificatePEM: try SavedText.read("\(pki)/\(name).crt"),
                keyPEM: try SavedText.read("\(pki)/\(name).key"))
            let issued: IssuedCertificate = try authority.issue(
                CertificateSpec(commonName: "tern-adopt", organizations: groups, usages: [.client]))
            return try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: try TLSIdentity(issued), alpn: alpn)
        }
        let logger: Logger = .command
        self.machine = machine
        storeTLS = try tls("etcd/ca", [], alpn: ["h2"])
        let apiTLS: ClientTLS = try tls("ca", ["system:masters"], alpn: ["h2", "http/1.1"])
        api = try RESTClient(
            RESTClientConfiguration(servers: ["https://\(machine.address.bracketed):\(port)"], tls: apiTLS),
            group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: apiTLS), group: MultiThreadedEventLoopGroup.singleton,
            logger: logger)
        endpoint = HTTPEndpoint(host: machine.address, port: port, isSecure: true)
    }

    /// True after an answer with any status, false if the machine refuses the connection. Throws if it is not known.
    func hasAPIServer() async throws -> Bool {
        do throws(HTTPClientError) {
            _ = try await http.send(
                HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/version", timeout: .seconds(10)))
            return true
        } catch {
            guard case .connect(_, errno: ECONNREFUSED) = error else { throw error }
            return false
        }
    }

    func json(_ path: String) async throws -> JSON {
        let response = try await api.raw("GET", path, headers: [("accept", "application/json")])
        guard response.status == 200 else {
            throw CommandFailure("\(machine.name) answers \(response.status) to \(path)")
        }
        return try response.json
    }

    /// Nil if the object does not exist.
    func find(_ resource: GroupVersionResource, _ name: String) async throws -> JSON? {
        try await api.find(resource, namespace: "kube-system", name: name)
    }

    /// The control plane that answers on the API's port. Throws if none does.
    func plane() async throws -> Plane {
        let response = try await http.send(
            HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/version", timeout: Self.lookTimeout))
        guard response.status == 200 else { throw CommandFailure("\(machine.name) answers \(response.status)") }
        let version: JSON = try response.json
        return version["gitVersion"]?.string?.contains("+tern.") == true ? .tern : .kubernetes
    }

    /// Nil if the store's port gives no answer.
    private func askStore(_ path: String) async -> HTTPClientResponse? {
        let post: HTTPEndpoint = HTTPEndpoint(host: machine.address, port: ControlMachine.storePort, isSecure: true)
        var request = HTTPClientRequest(method: "GET", endpoint: post, target: path, timeout: Self.lookTimeout)
        request.tls = storeTLS
        do { return try await http.send(request) } catch { return nil }
    }

    /// Nil unless `tern adopt` shows one there.
    func post() async -> StandingPost? {
        guard let response = await askStore(StandingPost.path), let standing = Standing(String(buffer: response.body))
        else { return nil }
        return StandingPost(
            standing: standing, cluster: response.header(StandingPost.clusterHeader).flatMap { UInt64($0) })
    }

    /// Whether an API server or a store answers, or a stopped master's log is on offer.
    func hasSignOfLife() async -> Bool {
        do { _ = try await plane() } catch {
            if case .log = await post()?.standing { return true }
            return await askStore("/version")?.status == 200
        }
        return true
    }

    func isReady(as wanted: Plane) async throws -> Bool {
        try await plane() == wanted ? try await api.raw("GET", "/readyz").status == 200 : false
    }

    func waitUntilReady(as wanted: Plane, _ patience: Wait) async throws {
        try await patience.wait(until: "\(wanted.rawValue) is ready on \(machine.name)") { () -> Bool? in
            try await isReady(as: wanted) ? true : nil
        }
    }

    /// Reads the roster, and stores it if `change` has changed it. Throws if another machine has written meanwhile.
    func changeRoster<Value>(
        _ direction: Roster.Direction, _ change: (inout Roster) throws -> Value
    ) async throws -> Value {
        let (name, namespace): (String, String) = (direction.objectName, "kube-system")
        let stored: JSON? = try await find(.configMaps, name)
        var roster: Roster = Roster(direction, stored)
        let before: JSON = roster.object
        let result: Value = try change(&roster)
        guard roster.object != before else { return result }
        if stored == nil {
            _ = try await api.create(.configMaps, namespace: namespace, roster.object)
        } else if roster.object["data"] == [:] {
            _ = try await api.delete(
                .configMaps, namespace: namespace, name: name, DeleteOptions(resourceVersion: before.resourceVersion))
        } else {
            _ = try await api.update(.configMaps, namespace: namespace, name: name, roster.object)
        }
        return result
    }

    var store: StoreClient {
        StoreClient(host: machine.address, port: ControlMachine.storePort, tls: storeTLS, timeout: .seconds(20))
    }

    /// The store's cluster ID and revision, as confirmed by a majority.
    func position() async throws -> StoreClient.Header { try await store.position() }

    func members() async throws -> [Member] {
        // etcd 3.4 lists its members without asking the majority.
        _ = try await position()
        return try await store.members(isConfirmed: true)
    }

    /// The store's keys with every write that was acknowledged before the call. `file` is removed afterwards.
    func snapshot(through file: String) async throws -> SnapshotContents {
        let revision: Revision = try await position().revision
        try await store.saveSnapshot(to: file)
        let contents: SnapshotContents = try SnapshotContents(path: file)
        try Files.remove(file)
        guard contents.revision >= revision else {
            throw CommandFailure("the snapshot ends at revision \(contents.revision), the store at \(revision)")
        }
        return contents
    }
}

extension StoreClient.Member {
    var votes: Bool { !name.isEmpty && !isLearner }

    /// Nil if the member's URL is not that of a kubeadm machine.
    package var machine: ControlMachine? {
        let host: Substring = peerURL.split(byte: "/").last?.dropLast(":2380".count) ?? ""
        let machine: ControlMachine = ControlMachine(name: name, address: host.filter { !"[]".contains($0) })
        return machine.peerURL == peerURL ? machine : nil
    }
}
