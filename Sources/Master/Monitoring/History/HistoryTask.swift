// The cluster's history on one master: it observes all the time, reports to the leader, and records while it leads.
import API
import Controllers
import Health
import KVReplica
import LeaderWork
import Logging

package final class HistoryTask: LeaderTask {
    package static let taskName: LeaderTaskName = .history
    /// The member of `/tern/status` with `report`.
    package static let statusField: String = "journal"

    /// What the task needs of the rest of the master.
    package struct Surroundings: Sendable {
        package var caches: Caches
        package var commit: String
        /// Sends a GET to the other masters, and returns the answers by name.
        package var query: @Sendable (String) async -> [String: JSON]
        /// The shared address, if this machine holds it.
        package var heldAddress: @Sendable () -> String?

        package init(
            caches: Caches, commit: String, query: @escaping @Sendable (String) async -> [String: JSON],
            heldAddress: @escaping @Sendable () -> String?
        ) {
            self.caches = caches
            self.commit = commit
            self.query = query
            self.heldAddress = heldAddress
        }
    }

    package let replica: Replica
    package let surroundings: Surroundings
    let observer: HistoryObserver
    package let logger: Logger
    let startedAt: String = Timestamp.microseconds(HistoryStore.now)
    private let task: RestartableTask = RestartableTask()

    package init(_ replica: Replica, _ surroundings: Surroundings, _ logger: Logger) {
        (self.replica, self.surroundings, self.logger) = (replica, surroundings, logger)
        observer = HistoryObserver(replica)
    }

    /// Call this on every master whenever its set of findings changes.
    package func observe(_ verdict: Verdict) { observer.observe(verdict) }

    /// This master's start and version, and the part of its journal that the history lacks.
    package var report: JSON {
        var report: JSON = observer.journal.excerpt.after(HistoryStore(replica).marks).tree
        report["startedAt"] = .string(startedAt)
        report["version"] = .string(version)
        return report
    }

    var version: String { Self.version(ProgramBuild.version, commit: surroundings.commit) }

    static func version(_ release: String, commit: String) -> String {
        commit.isEmpty ? release : "\(release) (commit \(commit.prefix(12)))"
    }

    package func prepare() { observer.follow(surroundings.caches) }

    package func begin(_ term: LeaderTerm) {
        task.begin {
            var recorder = HistoryRecorder(self, term)
            await recorder.run()
        }
    }

    package func end() { task.end() }
}
