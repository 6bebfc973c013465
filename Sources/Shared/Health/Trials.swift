// Evidence that comes from trying. A worker publishes its trials as conditions of its Node, and a master lists its own
// in `/tern/status`. A trial that is absent does not apply, as on a stock kubelet; an old result is unknown.
import API

package enum TrialOutcome: Hashable, Sendable {
    case passed
    /// The text names what was tried and what happened, and stays the same while the fault lasts.
    case failed(String)
    /// There is no recent result.
    case unknown

    /// Stands between the texts of a trial's targets.
    package static let separator: String = "; "

    /// The outcome of a trial of which these targets have failed.
    package init(failures: [String]) {
        self = failures.isEmpty ? .passed : .failed(failures.sorted().joined(separator: Self.separator))
    }
}

/// What a worker tries. The raw value is the type of a Node's condition that is `True` while the trial fails.
package enum NodeTrial: String, CaseIterable, Sendable {
    /// The way of full packets to each master's API port and back.
    case masters = "MasterUnreachable"
    /// The pod network to some other nodes.
    case podNetwork = "PodNetworkUnreachable"
    /// A Service and the API, as a pod reaches them.
    case service = "ServiceUnreachable"
    /// The cluster's DNS, as a pod reaches it.
    case dns = "ClusterDNSUnreachable"
    /// The rules, routes, devices and kernel settings that the worker has set up and cannot repair.
    case setup = "NodeSetupDiffers"
    /// The guard of a worker that is configured to fence.
    case fencing = "FencingUnavailable"
    /// A path of applications that loses packets while requests succeed, or that has failed and is not needed.
    case loss = "PodNetworkLosesPackets"
    /// The node ports of another node, once they have answered.
    case nodePorts = "NodePortsUnreachable"
    /// The machine's name servers, once they have resolved a name.
    case upstreamDNS = "UpstreamDNSUnreachable"
    /// The start of a pod that has nothing of a user's. The masters taint the node while it fails.
    case podStart = "PodsCannotStart"
    /// Each `Reserve` that a worker has.
    case reserves = "ReserveLow"
    /// The pairs with this node whose pod traffic should be encrypted.
    case encryption = "PodTrafficUnencrypted"
    /// Whether logind delays a shutdown for the worker's whole grace period.
    case shutdown = "ShutdownNotGraceful"

    /// The type of a condition that a Node has, as `False`, only while it is empty or drained.
    package static let occupancy: String = "RunsPods"

    /// Whether the Node has the condition also while the trial does not fail. The others would enlarge every Node.
    package var isAlwaysListed: Bool { [.masters, .podNetwork, .service, .dns, .setup, .fencing].contains(self) }

    /// In the failure of a path to another node, these words stand before the address.
    package static func naming(_ node: String) -> String { " on \(node) (" }

    static func node(namedIn failure: Substring) -> String? {
        let words: [Substring] = failure.prefix { $0 != "(" }.split(separator: " ")
        return failure.contains("(") && words.dropLast().last == "on" ? words.last.map(String.init) : nil
    }

    /// In a failure of `masters`, these words stand before each address.
    package static let missedMaster: String = "the master at "

    /// In a failure of `service`, these words stand before the address of the API.
    package static let missedAPI: String = "the Service kubernetes at "

    /// In a failure of `dns` that only names with large answers meet, these words stand before the address.
    package static let missedLargeAnswers: String = "TCP, for large answers, to the cluster's DNS at "

    /// A stock kubelet or an earlier worker keeps the conditions of a worker that it has replaced, but does not renew
    /// their heartbeat time. The result is nil for those too.
    static func condition(_ type: String, in node: JSON) -> JSON? {
        let conditions: [JSON] = node["status", "conditions"]?.elements ?? []
        guard let condition = conditions.first(where: { $0["type"]?.string == type }) else { return .none }
        let heartbeat: String? = conditions.first { $0["type"]?.string == "Ready" }?["lastHeartbeatTime"]?.string
        if let heartbeat, heartbeat != condition["lastHeartbeatTime"]?.string { return .none }
        return condition
    }

    /// The outcome that a Node reports; nil if it does not list this trial.
    package func outcome(in node: JSON) -> TrialOutcome? {
        guard let condition = Self.condition(rawValue, in: node) else { return nil }
        return switch condition["status"]?.string {
        case "False": .passed
        case "True": .failed(condition["message"]?.string ?? rawValue)
        default: .unknown
        }
    }
}

/// Something that a master has tried.
package struct MasterTrial: Hashable, Sendable {
    package enum Kind: String, CaseIterable, Sendable {
        /// Messages of the master `target` arrive on the store's link.
        case link
        /// This master could take the shared address, which is the `target`.
        case sharedAddress
        /// This master could make the offsite backup.
        case backup
        /// The last daily backup of this master's machine has succeeded.
        case dailyBackup
        /// This master reaches the kubelet of the node `target`. Only failures are listed.
        case kubelet
        /// This master of an adopted cluster could be given back to kubeadm.
        case wayBack
    }

    /// Ends the failure of a link that works but loses packets. The trial has waited long enough for that.
    package static let lossEnding: String = "are often lost"

    package var kind: Kind
    package var target: String
    package var outcome: TrialOutcome

    package init(_ kind: Kind, target: String = "", _ outcome: TrialOutcome) {
        (self.kind, self.target, self.outcome) = (kind, target, outcome)
    }

    /// Reads an element of `trials` in `/tern/status`; nil for a kind that only a newer master knows.
    package init?(_ tree: JSON) {
        guard let kind = tree["kind"]?.string.flatMap(Kind.init) else { return nil }
        let failure: TrialOutcome = tree["failure"]?.string.map { .failed($0) } ?? .unknown
        self.init(kind, target: tree["target"]?.string ?? "", tree["passed"]?.bool == true ? .passed : failure)
    }

    package var tree: JSON {
        var tree: JSON = ["kind": .string(kind.rawValue), "target": .string(target)]
        if outcome != .unknown { tree["passed"] = .bool(outcome == .passed) }
        if case .failed(let failure) = outcome { tree["failure"] = .string(failure) }
        return tree
    }
}
