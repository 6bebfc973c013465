// A restore while the workers run on. The shipped `Generation` and `RestoredObjects` make the new store.
import API
import KVCore
import Recovery

extension World {
    func restore(_ number: Int, after time: Milliseconds) async {
        guard !backups.isEmpty else { return }
        let backup: StateMachine = backups[number % backups.count]
        stopMasters()
        await pause(time)
        // Another fault may have ended meanwhile, and started its master.
        stopMasters()
        let now: Int64 = Int64(Timestamp.nowSeconds() * 1000)
        let bump: Int64 = Generation.bump(from: backup.revision, atUnixMilliseconds: now) ?? Generation.bumpWithoutTime
        let revision: Revision = Revision(backup.revision.rawValue + (mistake == .restoreKeepsRevision ? 0 : bump))
        var objects: RestoredObjects = RestoredObjects(backup.tree, revision: revision, keys: nil)
        do { if mistake != .restoreAwaitsNoReports { _ = try objects.awaitFencingReports() } } catch {
            preconditionFailure("a backup cannot be read: \(error)")
        }
        log.restore(objects.records, of: backup, at: revision)
        laws.restore(log.newest)
        story.tell("the backup of revision \(backup.revision) is restored", isStep: true)
        restart(masters)
    }

    private func stopMasters() { for master in masters where !master.store.isStopped { master.kill() } }
}
