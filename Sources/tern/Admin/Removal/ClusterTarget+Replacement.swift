// Gives the one command with which a new machine takes the place of a lost one (decision 0061). The
// Node stays, so the new machine has its labels and taints.
import API
import APIClient
import Controllers
import Operations
import Program
import Recovery

extension ClusterTarget {
    package func replacement(of name: String) async throws -> CommandReport {
        try requireMachines("'tern replace'", instead: "'tern start \(name)' brings a host back")
        let cluster = try await ClusterMachines(self)
        let roster: ClusterRoster = try await cluster.roster()
        try roster.requireLost(name)
        let (master, node): (ClusterRoster.Master?, JSON?) = (roster.master(name), roster.node(name))
        if let node {
            for loss in try await NodeDrain(node, cluster.connection.client).losses() { printError("warning: \(loss)") }
            if master == nil { try await freeName(of: node, cluster.connection.client) }
        }
        let join: String = try await cluster.connection.joinCommand(
            master == nil ? .worker : .master, identity: cluster.identity, seconds: MasterTicket.secondsDefault,
            description: "tern replace: \(name)", limits: TokenLimits(node: master == nil ? node?.name : nil))
        let roles: String = master == nil ? "" : node == .none ? " --replace" : " --replace --worker"
        let command = "\(join) --name \(master?.name ?? name.lowercased())\(roles)"
        let advice =
            "Keep the old machine off the network. \(MachineRemoval.lostDiskAdvice(name, wasMaster: master != nil))"
        return CommandReport(
            lines: ["Run as root on the new machine, within 2 hours:", "  \(command)", advice],
            ["command": .string(command), "advice": .string(advice)])
    }

    /// A silent node keeps its name for five minutes, unless its Node says that no kubelet has reported for it.
    private func freeName(of node: JSON, _ client: RESTClient) async throws {
        let ready: JSON = [
            "type": "Ready", "reason": "NodeStatusNeverUpdated", "message": "It waits for a new machine."
        ]
        _ = try await client.patch(
            .nodes, namespace: nil, name: node.name, subresource: "status", type: .strategic,
            ["status": ["conditions": [ready]]])
    }
}
