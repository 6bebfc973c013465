// A snapshot file of the first released format (`Tests/Data/Released/1`).
import KVCore
import KVEtcd
import TestSupport
import Testing

@Test func `a snapshot file of the released format has its keys, leases and history`() throws {
    let root = #filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined()
    let folder = Shell.temporaryDirectory()
    defer { Shell.remove(folder) }
    #expect(Shell.run("gzip -dc \(root)/Data/Released/1/snapshot.db.gz > \(folder)/snapshot.db") == "")
    let contents = try SnapshotContents(path: "\(folder)/snapshot.db")
    #expect(contents.revision == Revision(186) && contents.compactRevision == Revision(100))
    #expect(contents.records.count == 56 && contents.leases.count == 2)
    #expect(contents.records.get(Key("key-33"))?.value == Array("value 33 of round 3".utf8))
    #expect(contents.members.count == 1 && contents.members.first?.contains("\"alone\"") == true)
    let earlier = try SnapshotContents(path: "\(folder)/snapshot.db", target: .revision(Revision(150)))
    #expect(earlier.records.get(Key("key-59"))?.value == Array("value 59 of round 2".utf8))
}
