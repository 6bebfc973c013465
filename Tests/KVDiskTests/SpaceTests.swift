// Space in the state database: steps of a bounded size, files that shrink, and history that a long read holds.
import Glibc
import KVCore
import KVDisk
import Raft
import Testing

private let mebibyte = 1 << 20
private let budget = SpaceBudget(quotaBytes: 32 * mebibyte)

@Suite final class SpaceTests {
    private let path: String
    private var follower: Follower

    init() throws {
        var template = Array("/tmp/tern-space-XXXXXX".utf8CString)
        path = try #require(mkdtemp(&template).map { String(cString: $0) })
        follower = try Follower(path)
    }

    deinit { removeAll(path) }

    private func size(_ name: String) -> Int {
        var status = stat()
        return stat("\(path)/\(name)", &status) == 0 ? Int(status.st_size) : -1
    }

    private func put(_ key: String, mebibytes: Int = 1) {
        follower.apply(.txn(Txn(success: [.put(Key(key), Array(repeating: 7, count: mebibytes * mebibyte))])))
    }

    private func compactAll() throws {
        follower.apply(.txn(Txn(success: [.put(Key("last"), [1])])))
        follower.apply(.compact(follower.machine.revision))
        try follower.write()
    }

    /// Returns the largest size of the WAL meanwhile.
    @discardableResult
    private func freeSpace(isUrgent: Bool = false) throws -> Int {
        var largest = 0
        while try #require(follower.store).freeSpace(SpaceNeeds(isUrgent: isUrgent, budget: budget)) {
            largest = max(largest, size("state.sqlite-wal"))
        }
        return largest
    }

    private func oldest() throws -> Revision? {
        try follower.store?.history(after: .zero, through: follower.machine.revision).first?.revision
    }

    @Test(arguments: [false, true])
    func `a large deletion and its compaction pass through a bounded WAL, and the file shrinks`(isOldFile: Bool) throws
    {
        if isOldFile {
            follower.close()
            try execute("PRAGMA auto_vacuum=NONE; VACUUM", path + "/state.sqlite")
            _ = try follower.reopen()
        }
        for number in 0..<60 { put("key\(number)") }
        try compactAll()
        #expect(size("state.sqlite-wal") < 40 * mebibyte)
        follower.apply(.txn(Txn(success: [.delete(.all, returnPrevious: false)])))
        try follower.write()
        #expect(size("state.sqlite-wal") < 40 * mebibyte && size("state.sqlite") > 60 * mebibyte)
        try compactAll()
        #expect(try freeSpace() < 40 * mebibyte)
        #expect(size("state.sqlite") < 5 * mebibyte)
        #expect(try follower.reopen().stateHash == follower.machine.stateHash)
    }

    @Test func `a deleted value is no longer in the file once it is compacted`() throws {
        let secret = Array("a password of a Secret".utf8)
        func isInFile() throws -> Bool {
            _ = try follower.store?.checkpoint()
            var bytes = [UInt8](repeating: 0, count: size("state.sqlite"))
            follower.close()
            let file = open(path + "/state.sqlite", O_RDONLY)
            #expect(read(file, &bytes, bytes.count) == bytes.count)
            close(file)
            _ = try follower.reopen()
            return bytes.indices.contains { bytes[$0] == secret[0] && bytes[$0...].starts(with: secret) }
        }
        for count in [1, 1000] {
            let value = Array(repeatElement(secret, count: count).joined())
            follower.apply(.txn(Txn(success: [.put(Key("secret\(count)"), value)])))
        }
        try compactAll()
        #expect(try isInFile())
        follower.apply(.txn(Txn(success: [.delete(.all, returnPrevious: false)])))
        try compactAll()
        try freeSpace()
        #expect(try !isInFile())
    }

    enum HoldEnd: CaseIterable { case released, overLimit, diskLow }

    @Test(arguments: HoldEnd.allCases)
    func `held history outlasts a compaction, within its limits`(end: HoldEnd) throws {
        for _ in 0..<3 { put("key") }
        try follower.write()
        var hold = follower.store?.holdHistory(after: Revision(2), within: budget)
        try compactAll()
        try freeSpace()
        #expect(try oldest() == Revision(3))
        if end == .released { hold = nil }
        if end == .overLimit { for _ in 0..<17 { put("key") } }
        try compactAll()
        try freeSpace(isUrgent: end == .diskLow)
        #expect(try oldest() == follower.machine.revision)
        withExtendedLifetime(hold) {}
    }
}
