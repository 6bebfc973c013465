// What is known about a cluster at one time: the input of `HealthRules`. Masters and commands gather it, each from
// the same answers. It is only data.
import API
import Fencing
import System
import Turns

package struct HealthEvidence: Sendable {
    /// Older evidence says nothing about the present.
    package static let ageMax: Duration = .seconds(15)
    /// The workers may miss a master for so long after it answers again.
    package static let silenceEcho: Duration = .seconds(6)

    /// The members that have an API.
    package var masters: [MasterEvidence]
    package let quorum: Quorum
    /// The time since the masters were asked.
    package var mastersAge: Duration = .zero
    /// The masters that were silent some seconds ago. The workers may still miss them.
    package var latelySilent: Set<String> = []
    /// Nil if the nodes were not read.
    package var nodes: NodesEvidence?
    /// When the cluster's CA expires, in seconds since 1970, if the observer knows that by itself.
    package var authorityEnd: Double?
    package var remedies: Remedies

    package init(_ survey: MasterSurvey, nodes: NodesEvidence? = nil, remedies: Remedies) {
        (masters, quorum) = (survey.masters, survey.quorum)
        (self.nodes, self.remedies) = (nodes, remedies)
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

    /// Whether the requests of each of two or more ready nodes fail at the master on `host`, and reach another of the
    /// masters' `hosts`. On a path that only loses packets often, they succeed.
    package func allMiss(masterAt host: String, among hosts: [String]) -> Bool {
        let missed: [Set<String>] = troubled.filter { $0.readiness == .ready }.map { node in
            Set(node.failures(of: .masters).filter { $0.grade == .failing }.compactMap(\.peer))
        }
        return troubled.count == count && missed.count > 1
            && missed.allSatisfy { $0.contains(host) && !$0.isSuperset(of: hosts) }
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

    /// The failed paths of the node to this master.
    func misses(_ master: MasterEvidence) -> [TrialFailure] { failures(of: .masters).filter { $0.peer == master.host } }

    func failures(of trial: NodeTrial) -> [TrialFailure] { trials[trial]?.failures ?? [] }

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
