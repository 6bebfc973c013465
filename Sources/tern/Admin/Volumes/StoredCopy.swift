// A copy of one volume in the offsite backup: a snapshot of restic with one tar archive. Its tags say whose it is, so the
// repository alone is enough for a restore. No I/O.
import API
import Operations
import Program

struct StoredCopy: Hashable, Sendable {
    /// The tag that a snapshot gets after it was read back. restic saves a stream that breaks off like a whole one.
    static let wholeTag: String = "whole"
    static let archive: String = "volume.tar"

    /// restic's ID. It changes with the tags.
    var id: String = ""
    /// `NAMESPACE/NAME`.
    let claim: String
    /// Names the directory that was copied. A claim gets another one when it is made anew, emptied, restored or moved.
    let lineage: String
    /// Names the copies that were taken at one moment, which is in milliseconds since 1970.
    let set: String
    let setSize: Int
    let milliseconds: Int64
    /// The size that the claim asks for.
    let size: String
    var isWhole: Bool = false
    /// The `fsGroup` that leaves the modes of the files alone, for a volume that an earlier release has made.
    var settledGroup: Int64?

    var seconds: Double { Double(milliseconds) / 1000 }

    var tags: [String] {
        ["claim=\(claim)", "lineage=\(lineage)", "set=\(set)", "of=\(setSize)", "at=\(milliseconds)", "size=\(size)"]
            + (settledGroup.map { ["group=\($0)"] } ?? [])
    }
}

extension StoredCopy {
    /// Nil for a snapshot that another program has made.
    init?(snapshot: JSON) {
        let tags: [String] = snapshot["tags"]?.elements.compactMap(\.string) ?? []
        func value(_ key: String) -> String? {
            tags.first { $0.hasPrefix("\(key)=") }.map { String($0.dropFirst(key.count + 1)) }
        }
        guard let id = snapshot["id"]?.string, let claim = value("claim"), ClaimVolume(claim) != nil,
            let lineage = value("lineage"), let set = value("set"), let count = value("of").flatMap({ Int($0) }),
            let time = value("at").flatMap({ Int64($0) }), let size = value("size")
        else { return nil }
        self.init(
            id: id, claim: claim, lineage: lineage, set: set, setSize: count, milliseconds: time, size: size,
            isWhole: tags.contains(Self.wholeTag), settledGroup: value("group").flatMap { Int64($0) })
    }

    func age(now: Double) -> String { Timestamp.humanDuration(max(0, now - seconds)) }
}

/// The copies of a repository, in the sets that are restored together.
struct CopyCatalog: Sendable {
    /// The sets of which every copy is whole, newest first.
    let sets: [[StoredCopy]]
    private let all: [StoredCopy]

    init(_ copies: [StoredCopy]) {
        all = copies
        // An interrupted change of the tags can leave a snapshot twice.
        let groups: [[StoredCopy]] = Dictionary(grouping: copies.filter(\.isWhole), by: \.set).values.map { set in
            Dictionary(grouping: set, by: \.claim).values.compactMap { $0.min { $0.id < $1.id } }
                .sorted { $0.claim < $1.claim }
        }
        sets = groups.filter { $0.count == $0[0].setSize }.sorted {
            ($0[0].milliseconds, $0[0].set) > ($1[0].milliseconds, $1[0].set)
        }
    }

    var unverified: [StoredCopy] { all.filter { !$0.isWhole } }

    /// Newest first.
    func copies(of claim: String) -> [StoredCopy] { sets.joined().filter { $0.claim == claim } }

    /// The newest set with a copy of the claim that is not from after the second `time`.
    func set(of claim: String, at time: Int64?) -> [StoredCopy]? {
        sets.first { set in set.contains { $0.claim == claim && $0.milliseconds / 1000 <= time ?? .max } }
    }

    /// The copies to delete: broken ones, and the sets that are among the newest `keep` of none of their directories.
    func surplus(keep: Int) -> [StoredCopy] {
        var (counts, kept): ([String: Int], Set<String>) = ([:], [])
        for set in sets {
            if set.contains(where: { counts[$0.lineage, default: 0] < keep }) { kept.formUnion(set.map(\.id)) }
            for copy in set { counts[copy.lineage, default: 0] += 1 }
        }
        return all.filter { !kept.contains($0.id) }
    }

    /// One line for the newest copy of each claim.
    func summary(now: Double) -> [String] {
        let newest: [String: StoredCopy] = Dictionary(sets.joined().map { ($0.claim, $0) }) { first, _ in first }
        let rows: [[String]] = newest.values.sorted { $0.claim < $1.claim }.map {
            ["  \($0.claim)", "copied \($0.age(now: now)) ago"]
        }
        return TextTable(nil, rows).lines
    }
}
