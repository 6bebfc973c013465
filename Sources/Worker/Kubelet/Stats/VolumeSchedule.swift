// Decides when each volume's directory is measured, and keeps the results. A walk reads every inode, so the pause
// between two grows with the time that all of them take. Large volumes have a lane of their own, and so never delay
// small ones. No I/O.
import Pods

package struct VolumeSchedule: Sendable {
    /// Each lane measures one volume at a time.
    package enum Lane: Sendable, CaseIterable { case small, large }

    package enum Outcome: Sendable {
        case measured(VolumeSample)
        /// The small lane has given up after `smallWorkMax`.
        case tooLarge
        case failed
    }

    /// A volume is small if it is measured within this time.
    package static let smallWorkMax: Nanoseconds = .second / 5
    /// The shortest pause, and how many times as long as the lane's work a pause is. A lane thus works for 2 % of the
    /// time, and for 10 % while a disk is short.
    private static let usualPause: (min: Nanoseconds, factor: Int64) = (.seconds(60), 49)
    private static let hurriedPause: (min: Nanoseconds, factor: Int64) = (.seconds(5), 9)

    private struct Entry {
        var lane: Lane = .small
        /// nil until an attempt has ended.
        var endedAt: Nanoseconds?
        var work: Nanoseconds = 0
        var sample: VolumeSample?
    }

    private var entries: [String: Entry] = [:]
    /// The device numbers of the file systems that are short of space or inodes.
    package var shortDevices: Set<UInt64> = []

    package init() {}

    /// Measures exactly these directories from now on.
    package mutating func track(_ paths: Set<String>) {
        entries = Dictionary(uniqueKeysWithValues: paths.map { ($0, entries[$0] ?? Entry()) })
    }

    func isTracked(_ path: String) -> Bool { entries[path] != nil }

    /// The last measurement; nil if there is none, or if it has failed.
    package func sample(of path: String) -> VolumeSample? { entries[path]?.sample }

    /// The directory that the lane should measure now: of those that are due, the one that has waited longest.
    package func next(in lane: Lane, now: Nanoseconds) -> String? {
        let own = entries.filter { $0.value.lane == lane }
        let work = own.values.reduce(0) { $0 + $1.work }
        let due = own.filter { _, entry in
            let isHurried = entry.sample.map { shortDevices.contains($0.fileSystem.device) } ?? false
            let pause = isHurried ? Self.hurriedPause : Self.usualPause
            return entry.endedAt.map { now - $0 >= max(pause.min, work * pause.factor) } ?? true
        }
        return due.min { ($0.value.endedAt ?? .min, $0.key) < ($1.value.endedAt ?? .min, $1.key) }?.key
    }

    /// `work` is the time that the attempt has spent on the file system, without its pauses.
    package mutating func record(_ outcome: Outcome, of path: String, work: Nanoseconds, now: Nanoseconds) {
        guard var entry = entries[path] else { return }
        let lane: Lane = work > Self.smallWorkMax ? .large : .small
        switch outcome {
        case .measured(let sample): entry = Entry(lane: lane, endedAt: now, work: work, sample: sample)
        case .tooLarge: (entry.lane, entry.endedAt) = (.large, nil)
        case .failed: entry = Entry(lane: lane, endedAt: now, work: work)
        }
        entries[path] = entry
    }
}
