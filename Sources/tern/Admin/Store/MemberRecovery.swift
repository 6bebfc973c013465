// Makes a new cluster from one remaining member when the majority is lost permanently. It first prints which writes can
// be lost. The old data is moved aside, and an interrupted recovery can be repeated.
import API
import Glibc
import KVCore
import KVReplica
import Operations
import Program
import Raft
import System

package struct MemberRecovery {
    private let dataDir: String
    private let name: String
    private let initialClusterToken: String
    /// nil: up to the time in microseconds.
    package var bumpRevision: Int64?
    /// Goes on although addresses of other members answer.
    package var thoughOthersAnswer: Bool = false

    package init(dataDir: String, name: String, initialClusterToken: String) {
        (self.dataDir, self.name, self.initialClusterToken) = (dataDir, name, initialClusterToken)
    }

    private var directory: String { dataDir.replacing(#/[/]+$/#, with: "") }
    /// The new store is complete here before the old one moves, so an interrupted command can be repeated.
    private var newData: String { "\(directory).recovering" }

    /// Without `consent`, it prints what would happen, and fails.
    package func run(consent: Consent?) async throws {
        if consent == .given, !Files.exists(directory), Files.exists(newData) {
            try Files.renameDurably(newData, as: directory)
        }
        let plan = try plan()
        for line in plan.summary { printLine(line) }
        let running = try await plan.others.answering(withinSeconds: 2)
        for member in running {
            printLine("STILL RUNNING: \(member.name) answers at \(member.host.bracketed):\(member.port)")
        }
        guard let consent else { throw CommandFailure("nothing was changed: repeat with --accept-data-loss") }
        try consent.obtain("This member becomes a new cluster.")
        guard running.isEmpty || thoughOthersAnswer else {
            throw CommandFailure(
                "nothing was changed: stop the members that still run, or repeat with --though-others-answer")
        }
        try Files.removeTree(newData)
        try plan.store.write(
            to: newData, members: [plan.me], me: plan.me.id, cluster: UInt64.random(in: 1 ... .max),
            supersedes: plan.clusters)
        let oldDataPath = try moveDataAside()
        try Files.renameDurably(newData, as: directory)
        printLine("done: revision \(plan.store.revision); the old data is in \(oldDataPath)")
    }

    private struct Plan {
        var store: NewStore
        var me: Member
        var others: [Member]
        /// The IDs of the cluster that is given up and of the clusters before it.
        var clusters: [UInt64]
        /// The lines that describe the recovery to the operator.
        var summary: [String]
    }

    /// Reads the stopped member's data and describes the recovery. The data directory is closed again on return.
    private func plan() throws -> Plan {
        let stopped = try StoppedStore(dataDir)
        guard !stopped.isWitness else {
            throw CommandFailure("\(dataDir) belongs to a witness, which has no keys; recover another member")
        }
        // The state machine with the whole log applied. `stopped.configuration` is Raft's set of members.
        let state = stopped.machine
        guard let me = member(of: stopped) else {
            let names = state.sortedMembers.map(\.name).joined(separator: ", ")
            throw CommandFailure("\(name) is not among the members: \(names)")
        }
        let id = me.id
        let others = state.sortedMembers.filter { $0.id != id && stopped.configuration.contains($0.id) }
        // The content of the new cluster's store. It is written only after the operator has accepted the plan.
        var store = try stopped.begin(after: bumpRevision ?? Generation.bumpNow(from: state.revision))
        let fencingNotes: [String] = store.distrustNodes()
        let lastApplied = state.counters.applied
        var summary = [
            "kept:  \(state.view.keyCount) keys up to revision \(state.revision)",
            "last:  entry \(lastApplied.index) of term \(lastApplied.term); if several members still have data, "
                + "recover the one with the highest term here, and among equal terms the one with the highest "
                + "entry",
            "lost:  all writes that other members acknowledged and this member never received",
            "new:   one voter, \(me.name); revision \(store.revision); watching clients must list again",
            "removed members: \(others.isEmpty ? "none" : others.map(\.name).sorted().joined(separator: ", "))"
        ]
        if !others.isEmpty {
            summary.append(
                "to do: stop the removed members and never start them with their old data. A removed member exits "
                    + "when it reaches \(me.name), but a quorum of them that cannot reach \(me.name) would "
                    + "serve clients as a second cluster")
        }
        if stopped.uncommitted > 0 {
            summary.append("note:  \(stopped.uncommitted) entries were not known to be committed; they are kept")
        }
        if stopped.isDamaged {
            summary.append(
                "note:  this member's log is damaged and lacks its last entries. Another member may have them")
        }
        return Plan(
            store: store, me: me, others: others, clusters: stopped.clusters, summary: summary + fencingNotes)
    }

    /// Finds this member in the stored member list. Uses the ID in the identity file if there is one, then the ID
    /// derived from token and name, and finally the name alone, which must be unique.
    private func member(of stopped: StoppedStore) -> Member? {
        let members = stopped.machine.members
        if let identity = stopped.identity { return members[identity.member] }
        if let memberByID = members[PeerID(max(1, fnv64("\(initialClusterToken)/\(name)")))] { return memberByID }
        let namesakes = members.values.filter { $0.name == name }
        return namesakes.count == 1 ? namesakes.first : nil
    }

    /// Renames the data directory to `<dataDir>.before-recovery-<number>`, and returns that path.
    private func moveDataAside() throws -> String {
        for number in 1..<1000 {
            let oldDataPath = "\(directory).before-recovery-\(number)"
            if Files.exists(oldDataPath) { continue }
            guard rename(dataDir, oldDataPath) == 0 else {
                throw CommandFailure("\(dataDir): \(String(cString: strerror(errno)))")
            }
            return oldDataPath
        }
        throw CommandFailure("\(dataDir): too many recoveries")
    }
}
