// The masters and workers of a running cluster, for commands that disturb one at a time: it asks their
// `MachineControl`, and tells whether the cluster is whole.
import API
import APIClient
import Drill
import Health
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

    init(_ target: ClusterTarget) async throws {
        (identity, environment) = (try target.identity(), target.environment)
        connection = try await target.connect()
    }

    /// nil for a stock kubelet.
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

    /// The masters by name, and then Tern's workers. A member that is off is marked as silent.
    func members() async throws -> [MemberVersion] {
        let masters = try await survey().masters.map { master in
            var member = MemberVersion(master)
            member.isSilent = master.report == nil
            return member
        }
        return try await masters
            + nodes().filter { !$0.isStockNode }.map { node in
                var member = MemberVersion(node: node)
                member.isSilent = Diagnosis.isSilent(node)
                return member
            }
    }

    func survey() async throws -> MasterSurvey { try await connection.survey(identity: identity) }

    func nodes() async throws -> [JSON] {
        try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
    }

    /// Looks once for troubles of masters and nodes. A state that an operator has chosen is no trouble.
    func troubles() async throws -> [Finding] {
        troubles(try await survey(), try await nodes())
    }

    func troubles(_ survey: MasterSurvey, _ nodes: [JSON]) -> [Finding] {
        (Diagnosis.masters(survey, now: Timestamp.nowSeconds(), at: environment)
            + Diagnosis.nodes(nodes, at: environment))
            .filter { $0.trouble != nil && !$0.isDeliberate }
    }

    /// Returns nil once no trouble `counts`, or the first one after `seconds`.
    func waitUntilWhole(seconds: Int, counting counts: (Finding) -> Bool = { _ in true }) async throws -> String? {
        var trouble: String?
        _ = try await Wait(seconds: seconds, every: .milliseconds(500)).showing("the cluster is whole").until {
            do { trouble = try await troubles().first(where: counts)?.line } catch { trouble = "\(error)" }
            return trouble == nil
        }
        return trouble
    }

    /// Throws if a restart would start another program than the one that runs, and so carry out an upgrade unasked.
    func requireNoUpgrade(of member: MemberVersion) async throws {
        // A stock kubelet is not restarted either.
        guard let facts = try await Wait.forAnswer({ try await facts(of: member, withInstalled: true) }) else {
            return
        }
        let running = facts["running"]?.string ?? member.version.map { UpgradePlan.name($0, member.build) }
        if let refusal = PendingUpgrade.refusal(
            master: member.name, role: member.role.rawValue, running: running, installed: facts["installed"]?.string)
        {
            throw CommandFailure(refusal)
        }
    }
}

extension Finding {
    package var line: String { "\(subject): \(trouble ?? "")" }
}
