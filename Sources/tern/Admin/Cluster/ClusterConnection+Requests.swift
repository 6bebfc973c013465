// The requests that commands send to the masters: readiness, settings and members.
import API
import APIClient
import NIOCore
import NetBalancer
import NetHTTP
import Objects
import Operations
import Polling
import Program
import Raft

/// A member of the store, as a master's `/tern/status` lists it.
struct StoreMember: Hashable {
    var id: UInt64
    /// Empty for a member that was added but has not started yet.
    var name: String
    /// With `port`, the member's Raft peer address.
    var host: String
    var port: Int

    init?(_ json: JSON) {
        guard let address = json["address"]?.string, let peer = Backend(address) else { return nil }
        id = UInt64(json["id"]?.string ?? "", radix: 16) ?? 0
        name = json["name"]?.string ?? ""
        host = peer.host
        port = peer.port
    }
}

extension ClusterConnection {
    /// How long `requireNodeNameAvailable` waits. By default, a node without heartbeats becomes NotReady sooner.
    private static let nodeGoneTimeoutSeconds = 15

    func settings() async throws -> ClusterSettings {
        ClusterSettings(try await fetchJSON(ClusterSettings.path, "the cluster's settings"))
    }

    func members() async throws -> [StoreMember] {
        let status = try await fetchJSON("/tern/status", "the cluster's members")
        return (status["members"]?.elements ?? []).compactMap { StoreMember($0) }
    }

    /// The client URL of the store of the master that answers on this connection. Any other master may be dead.
    func storeURL() async throws -> String {
        let name: String = try await fetchJSON("/tern/status", "its name")[text: "name"]
        guard let host = try await members().first(where: { $0.name == name })?.host else {
            throw CommandFailure("the master \(name) is no member")
        }
        return "https://\(host.bracketed):\(try await settings().storePort)"
    }

    /// Collects each master's metrics, readiness and version, skipping the master named `excludedName`. `identity`
    /// is the directory with the cluster's CAs and keys.
    func masterFacts(identity: String, excluding excludedName: String? = nil) async throws -> [MasterFacts] {
        // Uses the default settings for masters of the first release, which do not serve this path.
        let response = try await client.raw("GET", ClusterSettings.path)
        let settings = response.status == 200 ? try await self.settings() : ClusterSettings()
        var ports: [String: Int] = [:]
        for master in settings.masters.compactMap({ Backend($0) }) { ports[master.host] = master.port }
        var masters: [MasterFacts] = []
        for member in try await members() where !member.name.isEmpty && member.name != excludedName {
            var facts = MasterFacts(name: member.name, host: member.host)
            if let port = ports[member.host] { facts.port = port }
            let server = "\(facts.host.bracketed):\(facts.port)"
            let connection = try ClusterConnection(identity: identity, servers: [server])
            masters.append(await connection.fetchFacts(facts))
            await connection.client.shutdown()
        }
        return masters
    }

    /// Returns `facts` completed with the answers of this client's master. `metrics` is nil if a request fails.
    private func fetchFacts(_ facts: MasterFacts) async -> MasterFacts {
        var facts = facts
        do {
            let metrics = try await client.raw("GET", "/metrics")
            facts.clock = metrics.header("date").flatMap { ClockDifference(date: $0, now: Timestamp.nowSeconds()) }
            if metrics.status == 200 { facts.metrics = MetricsText(String(buffer: metrics.body)) }
            let ready = try await client.raw("GET", "/readyz")
            if ready.status != 200 { facts.unready = String(buffer: ready.body) }

            let version = try await client.raw("GET", "/version")
            facts.version = try JSON.parse(Array(version.body.readableBytesView))["gitVersion"]?.string
        } catch { facts.metrics = nil }
        guard facts.metrics != nil else { return facts }
        do {
            facts.status = try await fetchJSON("/tern/status", "its status")
            facts.loops = facts.status["loops"]?.elements ?? []
        } catch {
            facts.loopsError = "\(error)"
        }
        return facts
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
        let nodeObject: JSON
        do throws(StatusError) { nodeObject = try await client.get(.nodes, namespace: nil, name: node) } catch {
            if error.isNotFound { return nil }
            throw error
        }
        func statusList(_ list: String) -> [JSON] { nodeObject["status", list]?.elements ?? [] }
        let isReady = statusList("conditions").contains { $0["type"] == "Ready" && $0["status"] == "True" }
        let addresses = statusList("addresses").compactMap { $0["address"]?.string }
        let isSameMachine = address.split(separator: ",").contains { addresses.contains(String($0)) }
        guard isReady, !isSameMachine else { return nil }
        return addresses.first ?? "another address"
    }

    /// Fetches a JSON document from one of the master's own endpoints. `subject` describes it in the error message.
    func fetchJSON(_ path: String, _ subject: String) async throws -> JSON {
        let response = try await client.raw("GET", path)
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
