// The requests of the commands that remove and replace machines: who belongs to the cluster, and signed orders.
import API
import APIClient
import Identity
import Machine
import Objects
import Operations

extension ClusterMachines {

    /// The store of the master that answers.
    func store() async throws -> StoreClient {
        try StoreClient(url: try await connection.storeURL(), identity: identity)
    }

    func roster() async throws -> ClusterRoster {
        // The list needs a majority, so the members that are read after it are current.
        let nodes: [JSON] = try await connection.client.list(.nodes, namespace: nil, ListOptions()).items
        let facts: [MasterFacts] = try await connection.masterFacts(identity: identity)
        let members: [JSON] = try await connection.fetchJSON("/tern/status", "the cluster's members")[list: "members"]
        let masters: [ClusterRoster.Master] = members.compactMap { tree in
            guard let member = StoreMember(tree) else { return nil }
            return ClusterRoster.Master(
                id: member.id, name: member.name, host: member.host, isVoter: tree[text: "role"] != "learner",
                isRunning: facts.contains {
                    ($0.name == member.name && $0.metrics != nil) || $0.isConnectedTo(member.id)
                })
        }
        return ClusterRoster(masters: masters, nodes: nodes)
    }

    /// Returns the member's answer; nil if its program takes no orders.
    func send(_ order: MachineOrder, to member: MemberVersion) async throws -> JSON? {
        guard let facts = try await facts(of: member), facts["orders"] == true else { return .none }
        let body: JSON = try order.signed(for: facts[text: "start"], by: try ClusterIdentity(existing: identity))
        return try await send("POST", MachineOrder.path, to: member, body: body.serialized())
    }
}
