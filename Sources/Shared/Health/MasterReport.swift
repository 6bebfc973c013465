// A master's answer to `/tern/status`, as far as the verdict needs it. Masters of earlier builds leave parts out.
import API

package struct MasterReport: Sendable {
    package enum Backup: Hashable, Sendable {
        case notSetUp
        case current
        case failed(String)
        /// With the time of the last one, in seconds since 1970.
        case missing(since: Double)
        case paused
    }

    /// The member of `/tern/status` that holds `cacheWaits`.
    package static let waitsField: String = "cacheWaits"

    package var hasLeader: Bool
    package var isLearner: Bool
    package var stateBytes: Int64
    /// In seconds since 1970.
    package var startedAt: Double?
    package var stalledLoops: [(loop: String, object: String, reason: String)]
    /// The loops that wait for the master's cache of a resource.
    package var cacheWaits: [(resource: String, loops: [String])]
    package var backup: Backup
    package var sharedAddress: (address: String, isHeld: Bool)?
    package var trials: [MasterTrial]
    /// Nil for a master of an earlier build.
    package var vitals: MasterVitals?

    package init(status: JSON) {
        hasLeader = status["leader"]?.string != nil
        isLearner = status["role"]?.string == "learner"
        stateBytes = status["stateBytes"]?.int ?? 0
        startedAt = status["startedAt"]?.string.flatMap(Timestamp.parse)
        stalledLoops = (status["loops"]?.elements ?? []).filter { $0["state"]?.string == "stalled" }.map {
            ($0["loop"]?.string ?? "", $0["object"]?.string ?? "", $0["reason"]?.string ?? "")
        }
        cacheWaits = (status[Self.waitsField]?.object ?? [:]).map { ($0.key, $0.value.elements.compactMap(\.string)) }
        backup = Self.backup(status["offsite"])
        sharedAddress = status["apiAddress", "address"]?.string.map {
            ($0, status["apiAddress", "isHeld"]?.bool == true)
        }
        trials = (status["trials"]?.elements ?? []).compactMap { MasterTrial($0) }
        vitals = status[MasterVitals.field].map { MasterVitals($0) }
    }

    private static func backup(_ standing: JSON?) -> Backup {
        guard let standing, let state = standing["state"]?.string else { return .notSetUp }
        return switch state {
        case "current": .current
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
    /// The member of `/tern/status` that holds them.
    package static let field: String = "vitals"

    /// Why the master cannot serve; nil if it can.
    package var unready: String?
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
    package var witnessCount: Int = 0
    package var accepted: AcceptedFindings = AcceptedFindings()
    /// The build, the keys and the flags that all masters should share, each as a short hash.
    package var setup: [String: String] = [:]
    package var outcomes: MasterOutcomes = MasterOutcomes()

    package init() {}

    package init(_ tree: JSON) {
        unready = tree["unready"]?.string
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
        witnessCount = Int(UInt8(clamping: tree["witnessCount"]?.int ?? 0))
        accepted = AcceptedFindings(entries: tree["accepted"])
        setup = tree["setup"]?.stringMap ?? [:]
        outcomes = MasterOutcomes(tree)
    }

    package var tree: JSON {
        var tree: JSON = [
            "isInSafeMode": .bool(isInSafeMode), "syncSeconds": .double(syncSeconds), "isDiskLow": .bool(isDiskLow),
            "diskFreeBytes": .int(diskFreeBytes), "quotaBytes": .int(quotaBytes), "refusesGrowth": .bool(refusesGrowth),
            "isUndecided": .bool(isUndecided), "witnessCount": .int(Int64(witnessCount)), "accepted": accepted.entries
        ]
        tree["damaged"] = .array(damaged.map { JSON.string($0) })
        tree["unreached"] = .array(unreached.map { JSON.string($0) })
        if !setup.isEmpty { tree["setup"] = JSON(setup) }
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
