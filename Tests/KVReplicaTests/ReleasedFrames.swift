// One message of each kind that members of the first released format exchange, and one command of each kind in their
// logs. `Tests/Data/Released/1/frames.txt` has the bytes that the program of that format encodes for them.
import KVCore
import Raft

enum ReleasedFrames {
    static let messages: [(name: String, value: PeerMessage)] =
        raft.map { ("raft \($0.name)", .raft(Message(from: PeerID(1), to: PeerID(300), term: Term(7), $0.body))) } + [
            (
                "propose",
                .propose([
                    ForwardedProposal(serial: 1, fence: nil, data: [1, 2]),
                    ForwardedProposal(serial: 300, fence: Term(7), data: [])
                ])
            ),
            ("proposeRefused", .proposeRefused([1, 300])),
            ("snapshotChunk", .snapshotChunk(SnapshotChunk(transfer: 9, sequence: 1, data: [3, 4]))),
            (
                "snapshotChunk last",
                .snapshotChunk(
                    SnapshotChunk(
                        transfer: 9, sequence: 2, data: [5],
                        message: Message(from: PeerID(1), to: PeerID(2), term: Term(7), .installSnapshot(metadata)),
                        isRepair: true))
            ),
            ("snapshotAnswer", .snapshotAnswer(transfer: 9, next: 3)),
            ("snapshotAnswer no", .snapshotAnswer(transfer: 9, next: nil)),
            ("change addLearner", .change(.addLearner(PeerID(4)))), ("change promote", .change(.promote(PeerID(4)))),
            ("change remove", .change(.remove(PeerID(4)))), ("change transfer", .change(.transfer(PeerID(4)))),
            ("change transfer any", .change(.transfer(nil))), ("change addWitness", .change(.addWitness(PeerID(4)))),
            ("stateReport", .stateReport(LogIndex(256), hash: 0x0102_0304_0506_0708)),
            ("stateVerdict", .stateVerdict(LogIndex(256), hash: .max)), ("stateWanted", .stateWanted),
            ("understands", .understands(1)), ("directory", .directory(LogIndex(300), members)),
            ("diskLow", .diskLow(true)), ("growthRefused", .growthRefused(false)),
            ("stateTroubles", .stateTroubles(StateTroubles(wrong: [PeerID(2), PeerID(300)], isUndecided: true)))
        ]

    private static let last = EntryID(index: LogIndex(300), term: Term(6))
    private static let configuration = Configuration(
        voters: [PeerID(1), PeerID(2), PeerID(300)], outgoing: [PeerID(1), PeerID(2)], learners: [PeerID(4)],
        witness: PeerID(2))
    private static let metadata = SnapshotMetadata(
        index: LogIndex(300), term: Term(6), configuration: configuration)
    private static let members = [
        Member(id: PeerID(1), name: "m1", host: "10.0.0.1", port: 2380),
        Member(
            id: PeerID(300), name: "müller", host: "::1", port: 65_535, clientURLs: ["http://a:1", "https://b:2"],
            staysLearner: true)
    ]
    private static let entries = [
        Entry(term: Term(6), index: LogIndex(301), kind: .empty),
        Entry(term: Term(6), index: LogIndex(302), data: [1, 2, 3], fence: Term(5)),
        Entry(term: Term(7), index: LogIndex(303), kind: .configuration, data: configuration.encode()),
        Entry(term: Term(7), index: LogIndex(304), kind: .stripped)
    ]
    private static let raft: [(name: String, body: Message.Body)] = [
        ("preVote", .preVote(last: last)), ("preVoteResponse", .preVoteResponse(granted: true)),
        ("vote", .vote(last: last, isTransfer: true)), ("voteResponse", .voteResponse(granted: false)),
        ("append", .append(.init(previous: last, entries: entries, commit: LogIndex(299)))),
        ("appendResponse", .appendResponse(.init(index: LogIndex(304)))),
        ("appendResponse no", .appendResponse(.init(index: LogIndex(304), rejection: last, hasLostItsLog: true))),
        ("heartbeat", .heartbeat(commit: LogIndex(299), round: 1 << 50)),
        ("heartbeatResponse", .heartbeatResponse(round: 1 << 63 | 5)), ("commit", .commit(LogIndex(304))),
        ("readIndex", .readIndex(context: 77)),
        ("readIndexResponse", .readIndexResponse(context: 77, index: LogIndex(304))),
        ("installSnapshot", .installSnapshot(metadata)), ("timeoutNow", .timeoutNow)
    ]

    static let commands: [(name: String, value: Command)] = [
        ("txn", .txn(txn)), ("compact", .compact(Revision(70_000))),
        ("grantLease", .grantLease(.none, ttlMilliseconds: 60_000)),
        ("revokeLease", .revokeLease(LeaseID(rawValue: 77))),
        ("keepAlive", .keepAlive([LeaseID(rawValue: 77), LeaseID(rawValue: -1)])),
        ("expireLeases", .expireLeases([LeaseID(rawValue: 77)])), ("openSession", .openSession),
        ("expireSessions", .expireSessions([ClientID(rawValue: .max)], idleMilliseconds: 3_600_000)), ("tick", .tick),
        ("setMember", .setMember(members[1])), ("removeMember", .removeMember(PeerID(300))),
        ("raiseVersion", .raiseVersion(2))
    ]

    private static var txn: Txn {
        let a = Key("a"), range = KeyRange(lower: Key("a"), upper: Key("c"))
        var sorted = RangeRequest(range, limit: 5, revision: Revision(9), keysOnly: true)
        (sorted.sortTarget, sorted.sortOrder) = (.modRevision, .descending)
        (sorted.modRevisions, sorted.createRevisions) = (2...9, 1...8)
        var kept = PutRequest(key: a, value: [], lease: LeaseID(rawValue: 77), returnPrevious: true)
        (kept.keepsValue, kept.keepsLease) = (true, true)
        return Txn(
            compares: [
                .absent(a), Compare(range: range, .greater, .version(3)), Compare(range: .all, .less, .value([1, 0])),
                Compare(range: range, .notEqual, .lease(LeaseID(rawValue: 77))),
                Compare(range: range, .equal, .createRevision(Revision(4)))
            ],
            success: [
                .put(a, [0, 255]), .put(kept), .range(sorted), .range(RangeRequest(.all, countOnly: true)),
                .delete(range, returnPrevious: true)
            ],
            failure: [.txn(Txn(success: [.delete(a)]))])
    }
}
