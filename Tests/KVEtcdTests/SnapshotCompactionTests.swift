// A restore raises the revision of a snapshot file, so the file's compaction revision must leave room for that.
import Glibc
import KVCore
import KVEtcd
import TestSupport
import Testing

@Suite struct SnapshotCompactionTests {
    /// Reads a database without keys that was compacted at this revision.
    private func readSnapshot(compactedAt revision: Int64) throws -> SnapshotContents {
        var position: [UInt8] = withUnsafeBytes(of: revision.bigEndian) { Array($0) }
        position.append(UInt8(ascii: "_"))
        position.append(contentsOf: [UInt8](repeating: 0, count: 8))
        func compose(_ file: BoltWriter) throws -> BoltPlan {
            try file.bucket("key")
            try file.bucket("meta") { meta in try meta.add(Array("finishedCompactRev".utf8), position) }
            return try file.finish()
        }
        var bytes: [UInt8] = []
        let plan = try compose(BoltWriter())
        _ = try compose(BoltWriter(plan, to: { piece in bytes.append(contentsOf: piece) }))
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let path = "\(folder)/snap"
        let descriptor = open(path, O_RDWR | O_CREAT | O_TRUNC, 0o600)
        let written = Glibc.write(descriptor, bytes, bytes.count)
        close(descriptor)
        #expect(written == bytes.count)
        return try SnapshotContents(path: path, isChecked: false)
    }

    @Test func `a compaction revision that a restore would overflow is refused`() throws {
        let contents = try readSnapshot(compactedAt: 20)
        #expect(contents.compactRevision == Revision(20))
        #expect(throws: BoltError.self) { try readSnapshot(compactedAt: Int64.max) }
    }
}
