// Lists and changes the members of a store. A change whose result holds already succeeds.
import API
import APIClient
import Health
import Identity
import KVEtcd
import Machine
import NetHTTP
import NetPKI
import Objects
import Operations
import Program
import System
import Turns

package enum StoreMembers {
    private struct Row {
        let id: String, name: String, role: String, address: String
        /// nil if the answer does not tell.
        let isLeader: Bool?
    }

    /// The members as the masters tell them.
    package static func list(_ target: ClusterTarget) async throws -> CommandReport {
        guard let status = try await target.survey().spokesman else {
            throw CommandFailure("no master answers: see 'tern status'")
        }
        return report(
            status.members.map {
                Row(
                    id: String($0.id, radix: 16), name: $0.name, role: $0.isVoter ? "voter" : "learner",
                    address: "\($0.host.bracketed):\($0.port)", isLeader: $0.isLeader)
            })
    }

    package static func list(_ store: StoreClient) async throws -> CommandReport {
        report(
            try await store.members().map {
                let role = ($0.isLearner ? "learner" : "voter") + ($0.isWitness ? " witness" : "")
                return Row(id: String($0.id, radix: 16), name: $0.name, role: role, address: $0.peerURL, isLeader: nil)
            })
    }

    /// A terminal gets a table. Scripts get fields that tabs separate.
    private static func report(_ members: [Row]) -> CommandReport {
        let rows = members.map {
            [$0.id, $0.name, $0.role, $0.address] + ($0.isLeader.map { [$0 ? "leader" : ""] } ?? [])
        }
        let entries: [JSON] = members.map { member in
            var entry: JSON = [
                "id": .string(member.id), "name": .string(member.name), "role": .string(member.role),
                "address": .string(member.address)
            ]
            entry["isLeader"] = member.isLeader.map { .bool($0) }
            return entry
        }
        let table = TextTable(["ID", "NAME", "ROLE", "ADDRESS"], rows)
        return CommandReport(
            lines: Terminal.showsOutput ? table.lines : rows.map { $0.joined(separator: "\t") },
            ["members": .array(entries)])
    }

    /// Hands leadership to the master `name`, or to one that the leader chooses.
    package static func transferLeadership(to name: String?, _ target: ClusterTarget) async throws {
        let connection = try await target.connect()
        let names = try await connection.members().map(\.name).filter { !$0.isEmpty }.sorted()
        if let name, !names.contains(name) {
            throw CommandFailure("no such member: \(name). The cluster has \(names.joined(separator: ", "))")
        }
        let response = try await connection.client.raw(
            "POST", "/tern/transfer" + (name.map { "?to=\(percentEncode($0))" } ?? ""))
        guard response.status != 200 else { return }
        let answer = try response.json
        throw CommandFailure(
            answer["error"]?.string ?? answer["message"]?.string ?? "the master answers \(response.status)")
    }

    /// Reports the member's ID.
    package static func add(
        _ peerURL: String, isLearner: Bool, isWitness: Bool, _ store: StoreClient
    ) async throws -> CommandReport {
        let wanted = EtcdURL(peerURL)
        let same = try await store.members().first { member in
            let url = EtcdURL(member.peerURL)
            // A member that has started holds data, so adding its address again would be a mistake.
            return member.name.isEmpty && url?.host == wanted?.host && url?.port == wanted?.port
                && member.isWitness == isWitness
        }
        let id =
            if let same { same.id } else {
                try await store.addMember(peerURL: peerURL, isLearner: isLearner, isWitness: isWitness)
            }
        return CommandReport(String(id, radix: 16), ["id": .string(String(id, radix: 16))])
    }

    package static func remove(_ id: UInt64, _ store: StoreClient, consent: Consent) async throws {
        let members = try await store.members(isConfirmed: true)
        guard let member = members.first(where: { $0.id == id }) else {
            return printLine("The store has no member \(String(id, radix: 16)). It has \(titles(members)).")
        }
        try consent.obtain(
            "The member \(titles([member])) leaves the store for good, and cannot come back with its data.")
        if !member.isLearner { try await requireNoOtherWork(than: member.name, store) }
        try await store.removeMember(id)
    }

    /// Another master's turn was granted with this member's vote in mind. The store of `tern kv` has no turn.
    private static func requireNoOtherWork(than name: String, _ store: StoreClient) async throws {
        let (tree, cluster) = try await store.read(Turn.path)
        guard let turn = tree.flatMap({ Turn(stored: $0, cluster: cluster) }), turn.stopsMaster,
            turn.machine?.lowercased() != name.lowercased()
        else { return }
        throw TurnRequest.Refusal.held(turn, isOverdue: turn.isOverdue(at: Timestamp.nowSeconds()))
    }

    package static func promote(_ id: UInt64, _ store: StoreClient) async throws {
        let members = try await store.members(isConfirmed: true)
        guard let member = members.first(where: { $0.id == id }) else {
            throw CommandFailure("member not found: \(String(id, radix: 16)). The store has \(titles(members))")
        }
        if member.isLearner { try await store.promoteMember(id) }
    }

    private static func titles(_ members: [StoreClient.Member]) -> String {
        members.map { "\(String($0.id, radix: 16)) (\($0.name.isEmpty ? $0.peerURL : $0.name))" }.joined(
            separator: ", ")
    }

    /// Writes `ca.crt`, `client.crt` and `client.key` for the masters' store, and reports etcdctl's flags for them.
    package static func writeCertificate(
        name: String, to folder: String, _ target: ClusterTarget
    ) throws -> CommandReport {
        let identity = try ClusterIdentity(existing: try target.identity())
        let issued = try identity.storeClientCertificate(name: name)
        let (authority, certificate, key) = ("\(folder)/ca.crt", "\(folder)/client.crt", "\(folder)/client.key")
        try Files.makeDirectory(folder, mode: 0o700)
        try PrivateFile.write(identity.storeCA.certificatePEM, to: authority, mode: 0o644)
        try PrivateFile.write(issued.certificatePEM, to: certificate, mode: 0o644)
        try PrivateFile.write(issued.keyPEM, to: key)
        return CommandReport(
            "--cacert \(authority) --cert \(certificate) --key \(key)",
            ["cacert": .string(authority), "cert": .string(certificate), "key": .string(key)])
    }
}

extension ClusterRequest {
    /// The store at `storeURL`, else that of the chosen cluster, else etcd's default address. `credentials` are files
    /// that replace a cluster's identity.
    package func store(
        credentials: (authority: String, certificate: String?, key: String?)?
    ) async throws -> StoreClient {
        if let credentials, let storeURL {
            return try StoreClient(url: storeURL) {
                let identity = try credentials.certificate.map {
                    try TLSIdentity(
                        certificatePEM: try PrivateFile.read($0), keyPEM: try PrivateFile.read(credentials.key ?? ""))
                }
                return try ClientTLS(
                    trustRootsPEM: try PrivateFile.read(credentials.authority), identity: identity, alpn: ["h2"])
            }
        }
        let isPlain = storeURL.map { !$0.hasPrefix("https://") } ?? false
        if !isPlain, let target = try ClusterTarget(self, in: try Surroundings(self)) {
            return try await target.store()
        }
        return try StoreClient(url: storeURL ?? "http://127.0.0.1:2379") {
            throw CommandFailure.usage("https needs --cacert, --cert and --key, or --pki-dir for a master")
        }
    }
}
