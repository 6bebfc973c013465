// The members, the ID and the first revision of a cluster that is restored from a snapshot. All members get the same
// values from the same file and settings. No I/O, apart from the clock.
import API
import Identity
import KVCore
import KVEtcd
import KVReplica
import Operations
import Program
import Raft

package struct NewCluster {
    package let name: String
    private let initialClusterToken: String
    /// nil: this member alone.
    package var initialCluster: String?
    package var initialWitness: String?
    /// The time of the restore, as the operator wrote it.
    package var generation: String?
    package var bumpRevision: Int64?

    package init(name: String, token: String) { (self.name, initialClusterToken) = (name, token) }

    /// Clocks of the members' machines may differ by so much.
    private static let generationAheadMillisecondsMax: Int64 = 60_000
    private var isAlone: Bool { initialCluster?.contains(",") != true }

    /// Lines for the operator.
    var notes: [String] {
        guard !isAlone, generation == nil, bumpRevision == nil else { return [] }
        return [
            "note: if this cluster was restored before, it may repeat revisions, and clients would miss changes. Then "
                + "restore every member with the same --generation, which is the present time"
        ]
    }

    /// The amount by which the revision rises. Several members get the same one from the same file and flags.
    func bump(for contents: SnapshotContents) throws -> Int64 {
        switch (generation, bumpRevision) {
        case (nil, nil):
            return isAlone
                ? Generation.bumpNow(from: contents.revision)
                : Generation.bump(from: contents.revision, restoring: contents.target, times: contents.times)
        case (nil, let bump?):
            guard bump >= 0, bump <= 1 << 52 else { throw CommandFailure.usage("--bump-revision is out of range") }
            return bump
        case (let text?, nil):
            let latest: Int64 = Int64(Timestamp.nowSeconds() * 1000) + Self.generationAheadMillisecondsMax
            guard let time = UnixTime.milliseconds(text), time <= latest,
                time >= contents.times.last?.unixMilliseconds ?? 0,
                let bump = Generation.bump(from: contents.revision, atUnixMilliseconds: time)
            else { throw CommandFailure.usage("--generation must be a time between the snapshot and now, not \(text)") }
            return bump
        default: throw CommandFailure.usage("--generation and --bump-revision exclude each other")
        }
    }

    struct Members {
        var members: [Member]
        var me: PeerID
        var id: UInt64
        var witness: PeerID?
    }

    /// The members and the cluster's ID. All members that are restored from the same data get the same ID.
    func cluster(of digest: [UInt8], _ revision: Revision, bump: Int64) throws -> Members {
        let text = initialCluster ?? "\(name)=http://localhost:2380"
        guard let parsed = InitialMember.parse(text) else {
            throw CommandFailure.usage("--initial-cluster is malformed: \(text)")
        }
        let members = parsed.map {
            Member(id: $0.id(token: initialClusterToken), name: $0.name, host: $0.host, port: $0.port)
        }
        guard let me = members.first(where: { $0.name == name })?.id else {
            throw CommandFailure.usage("--initial-cluster does not name \(name)")
        }
        let witness = members.first { $0.name == initialWitness }?.id
        guard (witness == nil) == (initialWitness == nil) else {
            throw CommandFailure.usage("--initial-cluster does not name the witness \(initialWitness ?? "")")
        }
        var hashInput = [
            initialClusterToken, digest.map(String.init).joined(separator: ","), "\(revision)", "\(bump)"
        ]
        let addresses = parsed.map { "\($0.name)=\($0.host):\($0.port)" }.sorted()
        hashInput += addresses
        if let initialWitness { hashInput.append("witness \(initialWitness)") }
        return Members(members: members, me: me, id: fnv64(hashInput.joined(separator: "/")), witness: witness)
    }
}
