// A master's answer to `/tern/status`: all that other masters and commands learn about it, in one request.
import API

/// A member of the store, as a master lists it.
package struct StoreMember: Hashable, Sendable {
    package let id: UInt64
    /// Empty for a member that was added but has not started yet.
    package let name: String
    /// With `port`, the member's Raft address.
    package let host: String
    package let port: Int
    package let isVoter: Bool
    package let isLeader: Bool
    /// A witness only votes, and has no API.
    package let isWitness: Bool

    init(_ tree: JSON) {
        let address = (tree["address"]?.string ?? "").wholeMatch(of: #/\[?(.*?)\]?:(\d+)/#)
        id = UInt64(tree["id"]?.string ?? "", radix: 16) ?? 0
        name = tree["name"]?.string ?? ""
        (host, port) = address.map { (String($0.1), Int($0.2) ?? 0) } ?? ("", 0)
        isVoter = tree["role"] != "learner"
        isLeader = tree["isLeader"] == true
        isWitness = tree["isWitness"] == true
    }
}

package struct MasterReport: Sendable {
    package static let path: String = "/tern/status"
    /// With this parameter, the answer also has the master's verdict.
    package static let verdictParameter: String = "verdict"

    /// A control loop that makes no progress on one object.
    package struct LoopTrouble: Hashable, Sendable {
        package let loop: String
        package let object: String
        package let state: LoopMonitor.Trouble.Kind?
        package let reason: String
    }

    package enum Backup: Hashable, Sendable {
        case notSetUp
        /// With the time of the last one, in seconds since 1970.
        case current(since: Double)
        case failed(String)
        case missing(since: Double)
        case paused
    }

    /// The answer itself, which `tern status -o json` and the dashboard pass on.
    package let tree: JSON
    package let name: String
    package let role: String
    package var leader: String?
    package let term: Int64
    package let isBehind: Bool
    package let members: [StoreMember]
    package let stateBytes: Int64
    /// In seconds since 1970.
    package let startedAt: Double?
    package let loops: [LoopTrouble]
    /// The loops that wait for the master's cache of a resource.
    package let cacheWaits: [(resource: String, loops: [String])]
    package let backup: Backup
    package let sharedAddress: (address: String, isHeld: Bool)?
    package let trials: [MasterTrial]
    package var vitals: MasterVitals
    /// The checks of `/readyz` that fail, each with its reason.
    package let failedChecks: [String: String]

    /// How many seconds the master's clock was ahead of the reader's when it answered; nil if it tells no time.
    package let clockOffset: Double?

    /// nil for another answer, such as that of a master which has not joined its cluster.
    package init?(status: JSON) { self.init(status: status, receivedAt: Timestamp.nowSeconds()) }

    package init?(status: JSON, receivedAt: Double) {
        guard let role = status["role"]?.string else { return nil }
        (tree, self.role) = (status, role)
        name = status["name"]?.string ?? ""
        leader = status["leader"]?.string
        term = status["term"]?.int ?? 0
        isBehind = status["isBehind"] == true
        members = (status["members"]?.elements ?? []).map(StoreMember.init)
        stateBytes = status["stateBytes"]?.int ?? 0
        startedAt = status["startedAt"]?.string.flatMap(Timestamp.parse)
        clockOffset = status["time"]?.double.map { $0 - receivedAt }
        loops = (status["loops"]?.elements ?? []).map {
            LoopTrouble(
                loop: $0["loop"]?.string ?? "", object: $0["object"]?.string ?? "",
                state: $0["state"]?.string.flatMap(LoopMonitor.Trouble.Kind.init), reason: $0["reason"]?.string ?? "")
        }
        cacheWaits = (status["cacheWaits"]?.object ?? [:]).map { ($0.key, $0.value.elements.compactMap(\.string)) }
        backup = Self.backup(status["offsite"])
        sharedAddress = status["apiAddress", "address"]?.string.map {
            ($0, status["apiAddress", "isHeld"]?.bool == true)
        }
        trials = (status["trials"]?.elements ?? []).compactMap { MasterTrial($0) }
        vitals = MasterVitals(status["vitals"] ?? [:])
        failedChecks = status["failedChecks"]?.stringMap ?? [:]
    }

    package var hasLeader: Bool { leader != nil }
    package var isLearner: Bool { role == "learner" }
    /// Whether the master serves.
    package var isReady: Bool { hasLeader && !isBehind && vitals.unready == nil }
    package var version: String? { tree["build", "git_version"]?.string }
    package var build: ProgramBuild? { tree["build"].flatMap { ProgramBuild(metricLabels: $0.stringMap) } }
    package var apiPort: Int? { tree["apiPort"]?.int.map { Int($0) } }
    /// The format of new log entries.
    package var entryFormat: Int { Int(tree["entryVersion"]?.int ?? 0) }
    package var verdict: Verdict? { tree["health"].flatMap { Verdict($0) } }
    package var hasFilledCaches: Bool { tree["hasFilledCaches"] == true }
    /// The part of the master's journal that the history lacks, with its exact start and its version.
    package var journal: JSON { tree["journal"] ?? [:] }
    /// How often each webhook that has lately refused a request has done so in a row.
    package var webhookRefusals: [(name: String, count: Int64)] {
        (tree["webhookRefusals"]?.object ?? [:]).map { ($0.key, $0.value.int ?? 0) }
    }
    package var unavailableAPIServices: [String] { tree["unavailableAPIServices"]?.elements.compactMap(\.string) ?? [] }

    /// The members whose store talks to this one.
    package var heard: Set<String> {
        Set(trials.filter { $0.kind == .link && ($0.outcome == .passed || $0.isLossy) }.map(\.target))
    }

    private static func backup(_ standing: JSON?) -> Backup {
        guard let standing, let state = standing["state"]?.string else { return .notSetUp }
        return switch state {
        case "current": .current(since: standing["result", "succeededAt"]?.double ?? 0)
        case "missing": .missing(since: standing["result", "succeededAt"]?.double ?? 0)
        case "paused": .paused
        default: .failed(standing["result", "failure"]?.string ?? state)
        }
    }

    /// The outcome of the trial of the store's link to a member; nil if this master does not try it.
    func link(to member: String) -> TrialOutcome? {
        trials.first { $0.kind == .link && $0.target == member }?.outcome
    }
}

/// The figures that a master reports for the verdict alone.
package struct MasterVitals: Hashable, Sendable {
    /// Why the master cannot serve; nil if it can.
    package var unready: String?
    /// The reason is its disk, which hangs or is far slower than the others'.
    package var isDiskHung: Bool = false
    package var isInSafeMode: Bool = false
    /// The shortest of the last syncs of the log, or the age of a hung one.
    package var syncSeconds: Double = 0
    package var isDiskLow: Bool = false
    package var diskFreeBytes: Int64 = 0
    package var quotaBytes: Int64 = 0
    package var refusesGrowth: Bool = false
    /// This master has lately compacted history early, because there was too much.
    package var isHistoryShort: Bool = false
    /// The names of the members whose state is wrong.
    package var damaged: [String] = []
    package var isUndecided: Bool = false
    /// What has happened to the store's files: while they are lost, and after they were written again.
    package var lostFiles: String?
    package var restoredFiles: String?
    /// The cluster was restored beside its original, and has not taken its place.
    package var isCopy: Bool = false
    /// The ID of the store's cluster. Each restore and recovery makes a new one, with higher revisions.
    package var cluster: String?
    package var revision: Int64 = 0
    /// How much more memory the master could get; nil if that is unknown.
    package var memoryRoomBytes: Int64?
    /// When the first CA expires, in seconds since 1970.
    package var authorityEnd: Double?
    /// The masters whose API port this one did not reach in its last round.
    package var unreached: [String] = []
    package var accepted: AcceptedFindings = AcceptedFindings()
    /// The build, the keys and the flags that all masters should share, each as a short hash.
    package var setup: [String: String] = [:]
    package var outcomes: MasterOutcomes = MasterOutcomes()

    package init() {}

    package init(_ tree: JSON) {
        unready = tree["unready"]?.string
        isDiskHung = tree["isDiskHung"] == true
        isInSafeMode = tree["isInSafeMode"]?.bool ?? false
        syncSeconds = tree["syncSeconds"]?.double ?? 0
        isDiskLow = tree["isDiskLow"]?.bool ?? false
        diskFreeBytes = tree["diskFreeBytes"]?.int ?? 0
        quotaBytes = tree["quotaBytes"]?.int ?? 0
        refusesGrowth = tree["refusesGrowth"]?.bool ?? false
        isHistoryShort = tree["isHistoryShort"]?.bool ?? false
        damaged = tree["damaged"]?.elements.compactMap(\.string) ?? []
        isUndecided = tree["isUndecided"]?.bool ?? false
        (lostFiles, restoredFiles) = (tree["lostFiles"]?.string, tree["restoredFiles"]?.string)
        isCopy = tree["isCopy"]?.bool ?? false
        (cluster, revision) = (tree["cluster"]?.string, tree["revision"]?.int ?? 0)
        memoryRoomBytes = tree["memoryRoomBytes"]?.int
        authorityEnd = tree["authorityEnd"]?.double
        unreached = tree["unreached"]?.elements.compactMap(\.string) ?? []
        accepted = AcceptedFindings(entries: tree["accepted"])
        setup = tree["setup"]?.stringMap ?? [:]
        outcomes = MasterOutcomes(tree)
    }

    package var tree: JSON {
        var tree: JSON = [
            "isInSafeMode": .bool(isInSafeMode), "syncSeconds": .double(syncSeconds), "isDiskLow": .bool(isDiskLow),
            "diskFreeBytes": .int(diskFreeBytes), "quotaBytes": .int(quotaBytes), "refusesGrowth": .bool(refusesGrowth),
            "isUndecided": .bool(isUndecided), "accepted": accepted.entries
        ]
        tree["damaged"] = .array(damaged.map { JSON.string($0) })
        tree["unreached"] = .array(unreached.map { JSON.string($0) })
        if !setup.isEmpty { tree["setup"] = JSON(setup) }
        if isDiskHung { tree["isDiskHung"] = true }
        if isHistoryShort { tree["isHistoryShort"] = true }
        if let lostFiles { tree["lostFiles"] = .string(lostFiles) }
        if let restoredFiles { tree["restoredFiles"] = .string(restoredFiles) }
        if isCopy { tree["isCopy"] = true }
        if let cluster { (tree["cluster"], tree["revision"]) = (.string(cluster), .int(revision)) }
        if let unready { tree["unready"] = .string(unready) }
        if let memoryRoomBytes { tree["memoryRoomBytes"] = .int(memoryRoomBytes) }
        if let authorityEnd { tree["authorityEnd"] = .double(authorityEnd) }
        outcomes.write(into: &tree)
        return tree
    }
}
