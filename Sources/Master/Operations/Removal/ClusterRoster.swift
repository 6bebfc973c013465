// Decides whether a machine may be removed or replaced, and in which way (decision 0061). A machine is a master, a
// node, or both under one name. No I/O.
import API
import Turns

package struct ClusterRoster: Sendable {
    package struct Master: Hashable, Sendable {
        package let id: UInt64
        package let name: String
        package let host: String
        package let isVoter: Bool
        /// Whether it answers, or another master hears it.
        package let isRunning: Bool

        package init(id: UInt64, name: String, host: String, isVoter: Bool, isRunning: Bool) {
            (self.id, self.name, self.host, self.isVoter, self.isRunning) = (id, name, host, isVoter, isRunning)
        }
    }

    package enum Removal: Hashable, Sendable {
        /// The command runs on the master that leaves.
        case ownMaster
        /// The worker gets the order to erase itself.
        case runningWorker
        /// Only the cluster changes.
        case lostMachine
    }

    package enum Refusal: Error, Hashable, CustomStringConvertible {
        case unknown(String, known: [String])
        case runs(String)
        case silent(String)
        case runsElsewhere(String, host: String)
        case besideMaster(String, master: String)
        case lastMaster(String)
        case noMajority(down: [String])

        package var description: String { "nothing was changed: \(reason)" }

        private var reason: String {
            switch self {
            case .unknown(let name, let known):
                "the cluster has no machine \(name). It has \(known.joined(separator: ", "))"
            case .runs(let name): "\(name) is not lost: the masters have heard it in the last seconds"
            case .silent(let name): "\(name) does not answer. Start it; or add --lost if it stays off or is erased"
            case .runsElsewhere(let name, let host):
                "a master can only erase itself. Run 'tern remove \(name)' on \(host)"
            case .besideMaster(let name, let master): "\(name) runs on the master \(master), and leaves with it"
            case .lastMaster(let name):
                "\(name) is the last master. To end the cluster, run 'tern stop' and add --local"
            case .noMajority(let down):
                "the other masters would have no quorum. First start or remove \(down.joined(separator: ", "))"
            }
        }
    }

    private static let namesShownMax: Int = 20

    package let masters: [Master]
    package let nodes: [JSON]

    package init(masters: [Master], nodes: [JSON]) { (self.masters, self.nodes) = (masters, nodes) }

    package func master(_ name: String) -> Master? { masters.first { $0.name.lowercased() == name.lowercased() } }
    package func node(_ name: String) -> JSON? { nodes.first { $0.name == name.lowercased() } }

    /// `ownHost` is the address of the master on the command's machine, provided that this machine really has it.
    package func removal(of name: String, isLost: Bool, ownHost: String?) throws(Refusal) -> Removal {
        if isLost {
            try requireLost(name)
            return .lostMachine
        }
        guard try runs(name) else { throw .silent(name) }
        guard let master = master(name) else {
            let host: String? = node(name).map { MemberVersion(node: $0).host }
            if let beside = masters.first(where: { $0.host == host }) { throw .besideMaster(name, master: beside.name) }
            return .runningWorker
        }
        guard master.host == ownHost else { throw .runsElsewhere(name, host: master.host) }
        try requireMajority(without: master)
        return .ownMaster
    }

    /// Throws unless both the master and the node of this name are silent.
    package func requireLost(_ name: String) throws(Refusal) { if try runs(name) { throw .runs(name) } }

    package func requireMajority(without master: Master) throws(Refusal) {
        let others: [Master] = voters(without: master)
        guard !others.isEmpty else { throw .lastMaster(master.name) }
        guard Quorum.isMet(by: others.count(where: \.isRunning), of: others.count) else {
            throw .noMajority(down: others.filter { !$0.isRunning }.map(\.name))
        }
    }

    /// Whether the others need this master's vote to remove it, so that it must not stop before.
    package func needsVote(of master: Master) -> Bool {
        !Quorum.isMet(by: voters(without: master).count(where: \.isRunning), of: masters.count(where: \.isVoter))
    }

    private func voters(without master: Master) -> [Master] { masters.filter { $0.isVoter && $0.id != master.id } }

    private func runs(_ name: String) throws(Refusal) -> Bool {
        guard !name.isEmpty, master(name) != nil || node(name) != nil else {
            let known: [String] = Set(masters.map(\.name) + nodes.map(\.name)).sorted()
            throw .unknown(name, known: Array(known.prefix(Self.namesShownMax)))
        }
        return master(name)?.isRunning == true || node(name).map { !Diagnosis.isSilent($0) } == true
    }
}
