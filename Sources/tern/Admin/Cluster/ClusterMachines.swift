// The masters and workers of a running cluster, for commands that disturb one at a time: it asks their
// `MachineControl`, and tells whether the cluster is whole.
import API
import APIClient
import Machine
import NIOCore
import NetHTTP
import Operations
import Polling
import Program

struct ClusterMachines {
    /// The directory with the cluster's CAs and keys.
    let identity: String
    let connection: ClusterConnection
    let environment: RunEnvironment
    /// An upgrade may go on with two masters or a slow disk, and a drill may not.
    let isUpgrade: Bool

    init(_ target: ClusterTarget, isUpgrade: Bool) async throws {
        (identity, environment, self.isUpgrade) = (try target.identity(), target.environment, isUpgrade)
        connection = try await target.connect()
    }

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
            response = try await ClusterConnection(
                identity: identity, servers: ["\(member.host.bracketed):\(member.port)"]
            ).closing {
                try await $0.client.raw(method, target, body: ByteBuffer(bytes: body))
            }
        }
        if response.status == 404 { return .none }
        guard response.status == 200 else {
            let reason: String = ClusterConnection.message(response) ?? String(buffer: response.body)
            throw CommandFailure("\(member.name) answers \(response.status): \(reason.prefix(500))")
        }
        return try JSON.parse(Array(response.body.readableBytesView))
    }

    /// Returns nil once the cluster is whole, or its trouble after `seconds`. A `restarted` member must by then run
    /// another process than the one with this `start`.
    func waitUntilWhole(seconds: Int, restarted: (member: MemberVersion, start: JSON?)? = nil) async throws -> String? {
        var trouble: String?
        _ = try await Wait(seconds: seconds, every: .milliseconds(500)).showing("the cluster is whole").until {
            do {
                if let (member, start) = restarted, try await facts(of: member)?["start"] == start {
                    trouble = "\(member.name) has not restarted"
                } else {
                    trouble = try await self.trouble()
                }
            } catch { trouble = "\(error)" }
            return trouble == nil
        }
        return trouble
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
