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
    private var reports: [PeerID: (version: UInt8, at: Int64)] = [:]
    /// When this member last sent its report; `.min` if it has sent none to the current leader.
    var lastSentAt: Int64 = .min
    /// Set, with the reason, once this member has met a version that is too new. The replica then stops.
    var fault: String?

    init(understands: UInt8, wanted: UInt8) {
        self.understands = understands
        self.wanted = min(understands, wanted)
    }

    mutating func record(_ version: UInt8, from peer: PeerID, at now: Int64) { reports[peer] = (version, now) }

    /// Forgets the reports after a change of leadership, so that all members report again.
    mutating func forget() {
        reports = [:]
        lastSentAt = .min
    }

    /// The newest version that all of these members want. `own` is this member, which counts with `wanted`. Nil if a
    /// member has not reported since `cutoff`, because its binary may have been replaced.
    func common(_ peers: [PeerID], except own: PeerID, since cutoff: Int64) -> UInt8? {
        var version = wanted
        for peer in peers where peer != own {
            guard let report = reports[peer], report.at >= cutoff else { return nil }
            version = min(version, report.version)
        }
        return version
    }

    /// Sets `fault` if `version` is too new for this binary. `source` names where the version was found.
    mutating func check(_ version: UInt8, _ source: String) {
        guard version > understands, fault == nil else { return }
        fault = "\(source) has version \(version), this program understands \(understands): a newer one is needed"
    }
}

extension ReplicaCore {
    static var versionReportIntervalMilliseconds: Int64 { 1000 }
    /// How long a member's version report stays valid.
    static var versionReportLifetimeMilliseconds: Int64 { 3 * versionReportIntervalMilliseconds }

    /// False if this binary is too old for the entry and must stop.
    mutating func understands(_ entry: Entry) -> Bool {
        if let version = EntryFormat.version(of: entry), version > versionAgreement.understands {
            versionAgreement.check(version, "entry \(entry.index)")
        }
        return versionAgreement.fault == nil
    }

    mutating func checkVersion(of state: StateMachine) {
        versionAgreement.check(state.clusterVersion, "the state at \(state.appliedIndex)")
    }

    /// Reports the version to the leader, repeatedly, because messages may be lost.
    mutating func reportVersion() {
        guard let leader = raft.leader, leader != id, versionAgreement.wanted > state.clusterVersion,
            versionAgreement.lastSentAt == .min
                || now - versionAgreement.lastSentAt >= Self.versionReportIntervalMilliseconds
        else { return }
        versionAgreement.lastSentAt = now
        output.messages.append(Envelope(to: leader, .understands(versionAgreement.wanted)))
    }

    /// On the leader: proposes a higher version if all members support it.
    mutating func raiseVersion() {
        let cutoff = now - Self.versionReportLifetimeMilliseconds
        guard let common = versionAgreement.common(raft.configuration.peers, except: id, since: cutoff),
            common > state.clusterVersion,
            !isLeaderTaskPending({ if case .raiseVersion = $0 { true } else { false } })
        else { return }
        proposeLeaderTask(.raiseVersion(common))
    }
}
