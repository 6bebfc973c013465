// A disk that fills up: new writes are refused before it is full, so that deletions and compaction still have space.
import Glibc
import NIOCore
import Protobuf
import System
import TestSupport
import Testing

private func message(_ build: (inout ProtobufWriter) -> Void) -> [UInt8] {
    var writer = ProtobufWriter()
    build(&writer)
    return writer.bytes
}

private func freeBytes(_ path: String) -> Int {
    var facts = statvfs()
    return statvfs(path, &facts) == 0 ? Int(facts.f_bavail * facts.f_frsize) : -1
}

@Suite(
    .serialized, .enabled(if: TernProgram.path != nil && Abilities.canMakeHosts, "needs the program, and root"),
    .timeLimit(.minutes(5)))
struct WatermarkTests {
    @Test func `a nearly full disk refuses new writes alone, and accepts them again by itself`()
        async throws
    {
        try await withFolder { folder, port in
            let data = "\(folder)/data"
            try Files.makeDirectory(data)
            let store = try StoreProcess(folder: folder, data: data, port: port, roomMegabytes: 64)
            do { try await fillUp(store, data) } catch {
                await store.kill()
                throw error
            }
            await store.kill()
        }
    }

    private func take(roomOf store: StoreProcess, _ data: String, butBytes bytes: Int) -> String {
        let ballast = store.outside("\(data)/ballast")
        let descriptor = open(ballast, O_CREAT | O_WRONLY, 0o600)
        // The store may allocate its reserves in between.
        let isTaken = (0..<10).contains { _ in
            posix_fallocate(descriptor, 0, off_t(freeBytes(store.outside(data)) - bytes)) == 0
        }
        #expect(isTaken)
        close(descriptor)
        return ballast
    }

    @Test func `a store with a full disk serves reads, and accepts writes again once it has space`()
        async throws
    {
        try await withFolder { folder, port in
            let data = "\(folder)/data"
            try Files.makeDirectory(data)
            let store = try StoreProcess(
                folder: folder, data: data, port: port, roomMegabytes: 64, flags: ["--disk-free-bytes-min=-1"])
            do { try await overflow(store, data) } catch {
                await store.kill()
                throw error
            }
            await store.kill()
        }
    }

    private func overflow(_ store: StoreProcess, _ data: String) async throws {
        #expect(try await store.becomesReady(), "\(store.lastWords)")
        #expect(await store.put("kept", "1"))
        let ballast = take(roomOf: store, data, butBytes: 0)
        #expect(freeBytes(store.outside(data)) == 0)
        try await fillLog(store)
        #expect(!store.hasEnded, "\(store.lastWords)")
        #expect(try await store.values("kept") == ["kept": 1])
        unlink(ballast)
        try await eventually("writes are accepted again") { await store.put("after", "1") }
        #expect(try await store.values("kept") == ["kept": 1])
        try await store.terminate()
    }

    /// The log continues in space that it has already allocated. Once that is used up, a write is not acknowledged, and
    /// its key must not be readable. If the key is readable, the write was only late and the log still has space: then
    /// it tries again.
    private func fillLog(_ store: StoreProcess) async throws {
        let large = String(repeating: "x", count: 200_000)
        for round in 0..<20 {
            var written = 0
            while await store.put("filler", large, within: .seconds(3)) {
                written += 1
                try #require(written < 1000, "the disk is never full")
            }
            let isTaken = await store.put("more-\(round)", "1", within: .seconds(3))
            if try await store.values("more-\(round)") == [:] { return #expect(!isTaken) }
        }
        Issue.record("a write without acknowledgement is readable")
    }

    private func fillUp(_ store: StoreProcess, _ data: String) async throws {
        #expect(try await store.becomesReady(), "\(store.lastWords)")
        let grant = message {
            $0.int64(1, 600); $0.int64(2, 77)
        }
        #expect(await store.refusal("/etcdserverpb.Lease/LeaseGrant", grant) == nil)
        #expect(await store.put("kept", "1"))
        // 2 MiB of 64 MiB are less than a twentieth.
        let ballast = take(roomOf: store, data, butBytes: 2 << 20)
        let put = message {
            $0.string(1, "more"); $0.string(2, "1")
        }
        try await eventually("new writes are refused") {
            await store.refusal("/etcdserverpb.KV/Put", put)?.contains("mvcc: database space exceeded") == true
        }
        // The disk was not full in the meantime.
        #expect(freeBytes(store.outside(data)) > 0)
        let revoked = message { $0.int64(1, 77) }
        let deleted = message { $0.string(1, "ready") }
        let compacted = message { $0.int64(1, 2) }
        #expect(await store.refusal("/etcdserverpb.KV/DeleteRange", deleted) == nil)
        #expect(await store.refusal("/etcdserverpb.KV/Compact", compacted) == nil)
        #expect(await store.refusal("/etcdserverpb.Lease/LeaseRevoke", revoked) == nil)
        #expect(try await store.values("kept") == ["kept": 1])
        unlink(ballast)
        try await eventually("writes are accepted again") {
            await store.refusal("/etcdserverpb.KV/Put", put) == nil
        }
        #expect(try Files.text(store.log).contains("nearly full"))
        #expect(try Files.text(store.log).contains("room again"))
    }
}
