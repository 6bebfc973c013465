// What is known about a cluster at one time: the input of `HealthRules`. Masters and commands gather it, each from
// the same answers. It is only data.
import API
import Fencing
import System

package struct HealthEvidence: Sendable {
    /// Older evidence says nothing about the present.
    package static let ageMax: Duration = .seconds(15)

    /// The members that have an API.
    package var masters: [MasterEvidence]
    /// The number of members that only vote.
    package var witnessCount: Int = 0
    /// The time since the masters were asked.
    package var mastersAge: Duration = .zero
    /// The masters that were silent some seconds ago. The workers may still miss them.
    package var latelySilent: Set<String> = []
    /// Nil if the nodes were not read.
    package var nodes: NodesEvidence?
    /// When the cluster's CA expires, in seconds since 1970, if the observer knows that by itself.
    package var authorityEnd: Double?
    package var remedies: Remedies

    package init(masters: [MasterEvidence], nodes: NodesEvidence? = nil, remedies: Remedies) {
        (self.masters, self.nodes, self.remedies) = (masters, nodes, remedies)
    }

    /// Whether each of two or more ready nodes misses this master, and reaches another one.
    package func isMissedByAllNodes(master name: String) -> Bool {
        guard let nodes, nodes.troubled.count == nodes.count, let own = masters.first(where: { $0.name == name })
        else { return false }
        let ready: [NodeEvidence] = nodes.troubled.filter { $0.readiness == .ready }
        return ready.count > 1 && ready.allSatisfy { $0.isCutOff(from: own) && !masters.allSatisfy($0.isCutOff) }
    }
}

package struct MasterEvidence: Sendable {
    /// The result of a bare connection to the API port. The kernel answers it, however busy the master is.
    package enum Port: Sendable { case open, closed, unreachable }

    package var name: String
    package var host: String
    package var isVoter: Bool
    /// Nil if the master did not answer.
    package var report: MasterReport?
    /// Nil if it was not tried.
    package var port: Port?
    /// A master gives this advice once it has stopped because its leader has another history.
    package var forkRemedy: String?

    package init(name: String, host: String, isVoter: Bool = true, report: MasterReport?, port: Port? = nil) {
        (self.name, self.host, self.isVoter, self.report, self.port) = (name, host, isVoter, report, port)
    }
}

package struct NodesEvidence: Sendable {
    /// The number of all nodes.
    package var count: Int
    /// The nodes that are not well, so that a round costs nothing for the others.
    package var troubled: [NodeEvidence]
    /// The time since the state that holds the Nodes was last known to be current.
    package var age: Duration

    package init(count: Int, troubled: [NodeEvidence], age: Duration) {
        (self.count, self.troubled, self.age) = (count, troubled, age)
    }

    /// From a list that was just read.
    package init(_ nodes: [JSON]) {
        self.init(count: nodes.count, troubled: nodes.map { NodeEvidence($0) }.filter { !$0.isWell }, age: .zero)
    }
}

/// What the conditions of a Node say.
package struct NodeEvidence: Hashable, Sendable {
    package enum Readiness: Hashable, Sendable {
        case ready
        /// The node has not been ready since it was registered.
        case joining(String)
        case notReady(String)
        /// Its heartbeats have stopped.
        case silent(String)
    }

    /// A node's first report may come so much later than its registration.
    private static let firstReportSeconds: Double = 10
    private static let pressureTypes: [String] = ["MemoryPressure", "DiskPressure", "PIDPressure"]

    package var name: String
    package var readiness: Readiness
    /// The types of the pressure conditions that are true.
    package var pressures: [String]
    /// The trials that have not passed.
    package var trials: [NodeTrial: TrialOutcome] = [:]
    /// Since a restore, all fenced pods wait for this node.
    package var isUnreported: Bool
    /// It is empty or drained, so no pod suffers from a fault of its paths.
    package var isVacant: Bool
    /// It is vacant and cordoned, so somebody probably works on it.
    package var isDrained: Bool
    var overSizeClaims: [OverSizeClaim]

    package init(_ node: JSON) {
        let conditions: [JSON] = node["status", "conditions"]?.elements ?? []
        (name, isUnreported) = (node.name, FenceReport.isAwaited(node))
        isVacant = NodeTrial.condition(NodeTrial.occupancy, in: node)?["status"]?.string == "False"
        isDrained = isVacant && node["spec", "unschedulable"] == true
        // A stock kubelet leaves the list of the worker that it has replaced.
        overSizeClaims = OverSizeClaim.listed(in: node)
        if !overSizeClaims.isEmpty, node.isStockNode { overSizeClaims = [] }
        readiness = Self.readiness(conditions.first { $0["type"]?.string == "Ready" }, of: node)
        pressures = Self.pressureTypes.filter { type in
            conditions.contains { $0["type"]?.string == type && $0["status"]?.string == "True" }
        }
        for trial in NodeTrial.allCases {
            if let outcome = trial.outcome(in: node), outcome != .passed { trials[trial] = outcome }
        }
    }

    /// Whether the rules need nothing of this node. They need a vacant one, because other nodes may miss it.
    package var isWell: Bool {
        readiness == .ready && pressures.isEmpty && trials.isEmpty && !isUnreported && !isVacant
            && overSizeClaims.isEmpty
    }

    func misses(_ master: MasterEvidence) -> Bool {
        guard case .failed(let text) = trials[.masters] else { return false }
        return text.contains("\(NodeTrial.missedMaster)\(master.host.bracketed):")
    }

    /// Whether the node's requests to the master fail. On a path that only loses packets often, they succeed.
    func isCutOff(from master: MasterEvidence) -> Bool {
        guard case .failed(let text) = trials[.masters] else { return false }
        return text.split(separator: TrialOutcome.separator).contains {
            $0.contains("\(NodeTrial.missedMaster)\(master.host.bracketed):") && !$0.hasSuffix(MasterTrial.lossEnding)
        }
    }

    var lowReserves: [Reserve] {
        if case .failed(let text) = trials[.reserves] { Reserve.named(in: text) } else { [] }
    }

    private static func readiness(_ condition: JSON?, of node: JSON) -> Readiness {
        guard let condition else { return .joining("it has not reported yet") }
        let reason: String = condition["message"]?.string ?? "it gives no reason"
        switch condition["status"]?.string {
        case "True": return .ready
        case "False":
            guard let created = node["metadata", "creationTimestamp"]?.string.flatMap(Timestamp.parse),
                let changed = condition["lastTransitionTime"]?.string.flatMap(Timestamp.parse),
                changed - created <= firstReportSeconds
            else { return .notReady(reason) }
            return .joining(reason)
        default: return .silent(reason)
        }
    }
}
