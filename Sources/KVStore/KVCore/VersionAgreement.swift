// Negotiates the format version of log entries. Each member tells the leader the newest version that it supports and
// needs. When all members report a newer one, the leader proposes to raise the cluster's version. So no member receives
// a command that it would misread. A member that joins with an older binary stops and logs why.
import Raft

/// The versions that the members have reported, and whether this member has seen a version that it does not support.
struct VersionAgreement: Sendable {
    /// The newest version that this binary supports.
    let understands: UInt8
    /// The version that this member reports. It is no higher than needed, so that a downgrade stays possible.
    let wanted: UInt8
    /// On the leader: the versions that other members reported.
    private var heard: [PeerID: (version: UInt8, at: Int64)] = [:]
    var toldAt: Int64 = .min
    var fault: String?

    init(understands: UInt8, wanted: UInt8) {
        self.understands = understands
        self.wanted = min(understands, wanted)
    }

    mutating func hear(_ version: UInt8, from peer: PeerID, at now: Int64) { heard[peer] = (version, now) }

    /// Forgets the reports after a change of leadership, so that all members report again.
    mutating func forget() {
        heard = [:]
        toldAt = .min
    }

    /// The newest version that all of these members support. Nil if a member has not reported since `bound`, because
    /// its binary may have been replaced.
    func common(_ peers: [PeerID], except own: PeerID, since bound: Int64) -> UInt8? {
        var version = wanted
        for peer in peers where peer != own {
            guard let known = heard[peer], known.at >= bound else { return nil }
            version = min(version, known.version)
        }
        return version
    }

    /// Sets `fault` if `version` is too new for this binary. `place` names where the version was found.
    mutating func meet(_ version: UInt8, _ place: String) {
        guard version > understands, fault == nil else { return }
        fault = "\(place) has version \(version), this program understands \(understands): a newer one is needed"
    }
}

extension ReplicaCore {
    static var versionMilliseconds: Int64 { 1000 }
    /// How long a member's version report stays valid.
    static var versionFreshMilliseconds: Int64 { 3 * versionMilliseconds }

    /// False if this binary is too old for the entry and must stop.
    mutating func understands(_ entry: Entry) -> Bool {
        if let version = EntryFormat.version(of: entry), version > versions.understands {
            versions.meet(version, "entry \(entry.index)")
        }
        return versions.fault == nil
    }

    mutating func noteVersion(of state: StateMachine) {
        versions.meet(state.clusterVersion, "the state at \(state.appliedIndex)")
    }

    /// Reports the version to the leader, repeatedly, because messages may be lost.
    mutating func reportVersion() {
        guard let leader = raft.leader, leader != id, versions.wanted > state.clusterVersion,
            versions.toldAt == .min || now - versions.toldAt >= Self.versionMilliseconds
        else { return }
        versions.toldAt = now
        output.messages.append(Envelope(to: leader, .understands(versions.wanted)))
    }

    /// On the leader: proposes a higher version if all members support it.
    mutating func raiseVersion() {
        let bound = now - Self.versionFreshMilliseconds
        guard let common = versions.common(raft.configuration.peers, except: id, since: bound),
            common > state.clusterVersion,
            !isDutyPending({ if case .raiseVersion = $0 { true } else { false } })
        else { return }
        proposeDuty(.raiseVersion(common))
    }
}
