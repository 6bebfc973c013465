// The masters and workers of a running cluster, for commands that disturb one at a time: it asks their
// `MachineControl`, and tells whether the cluster is whole.
import API
import APIClient
import NIOCore
import NetHTTP
import Operations

struct ClusterMachines {
    /// The directory with the cluster's CAs and keys.
    let identity: String
    let connection: ClusterAccess.Connection
    let environment: RunEnvironment
    /// An upgrade may go on with two masters or a slow disk, and a drill may not.
    var isUpgrade: Bool = false

    /// nil if the member's program is too old for it, or no Tern.
    func facts(of member: MemberVersion, withInstalled: Bool = false) async throws -> JSON? {
        try await send("GET", MachineControl.path + (withInstalled ? "?installed=1" : ""), to: member)
    }

    func ask(_ member: MemberVersion, to action: MachineControl.Action, seconds: Int = 1) async throws {
        guard try await send("POST", "\(MachineControl.path)/\(action.rawValue)?seconds=\(seconds)", to: member) != nil
        else {
            throw CommandFailure("\(member.name) cannot be asked to \(action.rawValue)")
        }
    }

    /// nil if the member has no such path.
    func send(_ method: String, _ target: String, to member: MemberVersion, body: [UInt8] = []) async throws -> JSON? {
        let response: HTTPClientResponse
        if member.role == .worker {
            response = try await connection.client.raw(
                method, "/api/v1/nodes/\(member.name)/proxy\(target)", body: ByteBuffer(bytes: body))
        } else {
            let client: RESTClient = try ClusterAccess(
                identity: identity, servers: ["\(member.host.bracketed):\(member.port)"]
            ).open().client
            defer { Task { await client.shutdown() } }
            response = try await client.raw(method, target, body: ByteBuffer(bytes: body))
        }
        if response.status == 404 { return .none }
        guard response.status == 200 else {
            let reason: String = ClusterAccess.Connection.message(response) ?? String(buffer: response.body)
            throw CommandFailure("\(member.name) answers \(response.status): \(reason.prefix(500))")
        }
        return try JSON.parse(Array(response.body.readableBytesView))
    }

    /// Returns nil once the cluster is whole, or its trouble after `seconds`. A `restarted` member must by then run
    /// another process than the one with this `start`.
    func waitUntilWhole(seconds: Int, restarted: (member: MemberVersion, start: JSON?)? = nil) async throws -> String? {
        let deadline: ContinuousClock.Instant = .now + .seconds(seconds)
        while true {
            var trouble: String?
            do {
                if let (member, start) = restarted, try await facts(of: member)?["start"] == start {
                    trouble = "\(member.name) has not restarted"
                } else {
                    trouble = try await self.trouble()
                }
            } catch { trouble = "\(error)" }
            if trouble == nil || .now >= deadline { return trouble }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func trouble() async throws -> String? {
        let masters: [MasterFacts] = try await connection.masterFacts(identity: identity)
        let nodes: [JSON] = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
        return trouble(masters, nodes)
    }

    /// Why a cluster with these masters and nodes is not whole; nil if it is.
    func trouble(_ masters: [MasterFacts], _ nodes: [JSON]) -> String? {
        let findings: [Finding] =
            Diagnosis.masters(masters, now: Timestamp.nowSeconds(), at: environment)
            + Diagnosis.nodes(nodes, at: environment)
        return findings.lazy.filter { !(isUpgrade && $0.allowsUpgrade) }.compactMap { found in
            found.trouble.map { "\(found.subject): \($0)" }
        }.first
    }
}
