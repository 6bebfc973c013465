// The cluster's history on one master: it observes all the time, reports to the leader, and records while it leads.
import API
import Controllers
import Health
import KVReplica
import LeaderWork
import Logging

package final class HistoryTask: LeaderTask {
    package static let taskName: LeaderTaskName = .history

    let replica: Replica
    let caches: Caches
    let surveyor: MasterSurveyor
    let observer: HistoryObserver
    let logger: Logger
    private let version: String
    private let startedAt: String = Timestamp.microseconds(HistoryStore.now)
    private let task: RestartableTask = RestartableTask()

    package init(
        _ replica: Replica, _ caches: Caches, _ surveyor: MasterSurveyor, _ build: ProgramBuild?, _ logger: Logger
    ) {
        (self.replica, self.caches, self.surveyor, self.logger) = (replica, caches, surveyor, logger)
        version = ProgramBuild.version + (build.map { " (commit \($0.commit.prefix(12)))" } ?? "")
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

    package func prepare() { observer.follow(caches) }

    package func begin(_ term: LeaderTerm) {
        task.begin {
            var recorder = HistoryRecorder(self, term)
            await recorder.run()
        }
    }

    package func end() { task.end() }
}
