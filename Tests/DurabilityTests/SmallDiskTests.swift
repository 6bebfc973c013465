// A real ext4 file system of 192 MiB that fills up: deleting keys leads back to writes, and the files shrink.
import Glibc
import NIOCore
import NetGRPC
import Protobuf
import System
import TestDisk
import TestSupport
import Testing

@Suite(
    .serialized, .enabled(if: TernProgram.path != nil && LoopDisk.isPossible, "needs the program, root, loop devices"),
    .timeLimit(.minutes(10)))
struct SmallDiskTests {
    private let value = String(repeating: "x", count: 1_000_000)

    /// With `isFilledByOthers`, another program takes every block that the store has left, and keeps them.
    @Test(arguments: [false, true])
    func `a deletion and its compaction lead from a full disk back to writes`(isFilledByOthers: Bool) async throws {
        try await withFolder { folder, port in
            let disk = try LoopDisk(folder)
            let store = try StoreProcess(folder: folder, data: "\(disk.path)/data", port: port)
            var failure: (any Error)?
            do { try await fillAndFree(store, disk.path, isFilledByOthers) } catch { failure = error }
            await store.kill()
            try disk.unmount()
            if let failure { throw failure }
        }
    }

    private func fillAndFree(_ store: StoreProcess, _ disk: String, _ isFilledByOthers: Bool) async throws {
        #expect(try await store.becomesReady(), "\(store.lastWords)")
        #expect(await store.put("kept", "1"))
        var count = 0
        // A database keeps up to 32 MiB of free pages for later writes, once its disk has room again.
        while count < (isFilledByOthers ? 40 : 500), await store.put("large/\(count)", value) { count += 1 }
        #expect((40..<500).contains(count))
        if isFilledByOthers {
            try await eventually("the database has the values") {
                // A store without writes keeps its last batch in the WAL for minutes.
                #expect(await store.put("large/last", String(value.prefix(40_000))))
                try await Task.sleep(for: .seconds(1))
                return size("\(disk)/data/state.sqlite") > 38_000_000
            }
            takeAllSpace(disk)
            try await eventually("writes are refused") { await !store.put("more", "1") }
        }
        var deletion = ProtobufWriter()
        deletion.string(1, "large/")
        deletion.string(2, "large0")
        var compaction = ProtobufWriter()
        compaction.int64(1, try revision(try await store.channel.unary("/etcdserverpb.KV/DeleteRange", deletion.bytes)))
        #expect(await store.refusal("/etcdserverpb.KV/Compact", compaction.bytes) == nil)
        try await eventually("writes are accepted again") { await store.put("after", value) }
        try await eventually("the database shrinks") { size("\(disk)/data/state.sqlite") < 8_000_000 }
        #expect(try await store.values("kept") == ["kept": 1])
    }

    private func takeAllSpace(_ disk: String) {
        let file = open("\(disk)/other", O_CREAT | O_WRONLY, 0o600)
        defer { close(file) }
        var end: off_t = 0
        for piece in [1 << 20, 1 << 10] as [off_t] {
            while posix_fallocate(file, end, piece) == 0 { end += piece }
        }
        #expect(end > 0)
    }

    private func size(_ file: String) -> Int {
        var status = stat()
        return stat(file, &status) == 0 ? Int(status.st_size) : -1
    }

    /// The revision in a response's header.
    private func revision(_ response: [UInt8]) throws -> Int64 {
        var reader = ProtobufReader(response)
        try #require(try reader.next() && reader.field == 1)
        var header = try reader.message()
        while try header.next() { if header.field == 3 { return try header.int64() } }
        throw StoreError(description: "a response without a revision")
    }
}
