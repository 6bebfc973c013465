// The replicated record of users and roles: its order of changes, its guard on transactions, and its format version.
import KVCore
import Raft
import Testing

@Suite struct AuthRecordTests {
    private let write = Txn(success: [.put(Key("k"), [1])])

    private func record(_ version: UInt64, isEnforced: Bool = true) -> AuthRecord {
        AuthRecord(version: version, isEnforced: isEnforced, bytes: [1, 2, 3])
    }

    private func upgraded() -> Driver {
        var driver = Driver()
        _ = driver.apply(.raiseVersion(EntryFormat.auth))
        return driver
    }

    @Test func `a change of users makes no revision, key or event, and needs the current version`() {
        var driver = upgraded()
        let hash = driver.machine.stateHash
        let applied = driver.apply(.setAuth(record(1)))
        #expect(applied.outcome == .done(Revision(1)) && applied.events.isEmpty)
        #expect(driver.machine.view.keyCount == 0 && driver.machine.stateHash != hash)
        for version: UInt64 in [0, 1, 3] {
            let outcome = driver.apply(.setAuth(record(version, isEnforced: false))).outcome
            #expect(outcome == .refused(.authChanged))
        }
        #expect(driver.machine.view.auth == record(1))
    }

    @Test func `a transaction that a stale member permitted is refused`() {
        var driver = upgraded()
        _ = driver.apply(.setAuth(record(1)))
        let unchecked = driver.txn(write)
        let checked = driver.apply(.authorizedTxn(write, auth: 1)).outcome
        _ = driver.apply(.setAuth(record(2)))
        let outdated = driver.apply(.authorizedTxn(write, auth: 1)).outcome
        #expect(unchecked == .refused(.authChanged) && outdated == .refused(.authChanged))
        #expect(checked.result?.revision == Revision(2) && driver.machine.revision == Revision(2))
        _ = driver.apply(.setAuth(record(3, isEnforced: false)))
        let open = driver.txn(write)
        #expect(open.result?.revision == Revision(3))
    }

    @Test func `users are refused while a member of an earlier release is in the cluster`() {
        var lab = ReplicaLab(3, understanding: [EntryFormat.auth, EntryFormat.auth, EntryFormat.encryptedValues])
        _ = lab.elect()
        lab.pass(10_000)
        #expect(lab.cores.allSatisfy { !$0.state.view.allowsAuth && !$0.isOutdated })
        var driver = Driver()
        let outcome = driver.apply(.setAuth(record(1))).outcome
        #expect(outcome == .refused(.unsupportedVersion(EntryFormat.auth)) && driver.machine.auth == nil)
    }

    @Test func `a snapshot between members contains the users`() throws {
        var driver = upgraded()
        _ = driver.apply(.setAuth(record(1)))
        var source = SnapshotSource(driver.machine)
        var sink = SnapshotSink()
        while !source.isDone { try sink.add(source.next()) }
        let state = try #require(sink.finish())
        #expect(state.auth == record(1) && state.stateHash == driver.machine.stateHash)
        #expect(state.withoutKeys.auth == nil)
    }
}
