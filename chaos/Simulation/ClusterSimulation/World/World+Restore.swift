// A restore while the workers run on. The shipped `Generation` and `RestoredObjects` make the new store.
import API
import KVCore
import Operations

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
        var records: OrderedTree = backup.tree
        // The old Leases alone would make the workers wait, as after a rollback.
        if mistake == .restoreAwaitsNoReports {
            backup.tree.forEach(.prefix(Key("/registry/coordination.k8s.io/leases/kube-node-lease/"))) {
                records.remove($0.key) != nil
            }
        }
        var objects: RestoredObjects = RestoredObjects(records, revision: revision, keys: nil)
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
