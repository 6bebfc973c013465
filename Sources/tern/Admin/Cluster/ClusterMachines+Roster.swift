// The requests of the commands that remove and replace machines: who belongs to the cluster, and signed orders.
import API
import APIClient
import Health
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
        let survey: MasterSurvey = try await survey()
        let masters: [ClusterRoster.Master] = survey.members.map {
            ClusterRoster.Master(
                id: $0.id, name: $0.name, host: $0.host, isVoter: $0.isVoter, isRunning: survey.isRunning($0.name))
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
