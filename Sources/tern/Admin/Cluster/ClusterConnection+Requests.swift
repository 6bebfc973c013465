// The requests that commands send to the masters: readiness, settings and members.
import API
import APIClient
import Health
import NIOCore
import NetHTTP
import Operations
import Polling
import Program

extension ClusterConnection {
    /// How long `requireNodeNameAvailable` waits. By default, a node without heartbeats becomes NotReady sooner.
    private static let nodeGoneTimeoutSeconds = 15

    func settings() async throws -> ClusterSettings {
        ClusterSettings(try await fetchJSON(ClusterSettings.path, "the cluster's settings"))
    }

    /// The report of the master that answers on this connection.
    func report(_ subject: String = "its state") async throws -> MasterReport {
        guard let report = MasterReport(status: try await fetchJSON(MasterReport.path, subject)) else {
            throw CommandFailure("the master does not tell \(subject)")
        }
        return report
    }

    func members() async throws -> [StoreMember] { try await report("the cluster's members").members }

    /// The client URL of the store of the master that answers on this connection. Any other master may be dead.
    func storeURL() async throws -> String {
        let report: MasterReport = try await report("its name")
        guard let host = report.members.first(where: { $0.name == report.name })?.host else {
            throw CommandFailure("the master \(report.name) is no member")
        }
        return "https://\(host.bracketed):\(try await settings().storePort)"
    }

    /// Throws if a Ready node with this name has another address. Waits a while first, because after a restore the
    /// masters need some seconds to notice that a node is gone.
    func requireNodeNameAvailable(_ node: String, for address: String) async throws {
        var other: String?
        let wait = Wait(seconds: Self.nodeGoneTimeoutSeconds, every: .seconds(1)).showing("the node \(node) is gone")
        _ = try await wait.until {
            other = try await otherAddress(of: node, than: address)
            return other == nil
        }
        if let other { throw CommandFailure("a node \(node) exists at \(other) and is Ready: choose another --name") }
    }

    /// The address of the ready node of this name; nil if there is none, or if it is the machine with `address`.
    private func otherAddress(of node: String, than address: String) async throws -> String? {
        guard let nodeObject = try await client.find(.nodes, name: node) else { return nil }
        func statusList(_ list: String) -> [JSON] { nodeObject["status", list]?.elements ?? [] }
        let isReady = statusList("conditions").contains { $0["type"] == "Ready" && $0["status"] == "True" }
        let addresses = statusList("addresses").compactMap { $0["address"]?.string }
        let isSameMachine = address.split(separator: ",").contains { addresses.contains(String($0)) }
        guard isReady, !isSameMachine else { return nil }
        return addresses.first ?? "another address"
    }

    /// Fetches a JSON document from one of the master's own endpoints. `subject` describes it in the error message.
    func fetchJSON(_ path: String, _ subject: String) async throws -> JSON {
        try Self.json(try await client.raw("GET", path), subject)
    }

    static func json(_ response: HTTPClientResponse, _ subject: String) throws -> JSON {
        guard response.status == 200 else {
            let reason = Self.message(response).map { ": \($0)" } ?? ""
            throw CommandFailure("the master does not tell \(subject): it answers \(response.status)\(reason)")
        }
        return try JSON.parse(Array(response.body.readableBytesView))
    }

    /// The message in an error response; nil if it has none.
    static func message(_ response: HTTPClientResponse) -> String? {
        do { return try JSON.parse(Array(response.body.readableBytesView))["message"]?.string } catch { return nil }
    }

    /// Waits until a master is ready, and returns false on timeout.
    func waitUntilReady(seconds: Int) async throws -> Bool {
        try await Wait(seconds: seconds).showing("a master is ready at \(servers.joined(separator: ", "))").until {
            do throws(StatusError) { return try await client.raw("GET", "/readyz").status == 200 } catch {
                return false
            }
        }
    }

}

extension RESTClient {
    /// Nil if the object does not exist.
    func find(
        _ resource: GroupVersionResource, namespace: String? = nil, name: String
    ) async throws(StatusError) -> JSON? {
        do throws(StatusError) { return try await get(resource, namespace: namespace, name: name) } catch {
            if error.isNotFound { return .none }
            throw error
        }
    }
}
