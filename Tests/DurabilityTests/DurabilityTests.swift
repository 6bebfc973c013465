// No acknowledged write is lost: power cuts of a real file system, kills at counted system calls, failing and full
// disks, while clients write. `ROUNDS=n` makes the tests longer.
import Glibc
import System
import TestDisk
import TestSupport
import Testing

private let rounds = getenv("ROUNDS").flatMap { Int(String(cString: $0)) } ?? 1

/// Runs `body` with a new folder and a free port.
func withFolder(_ body: (_ folder: String, _ port: Int) async throws -> Void) async throws {
    var template = Array("/tmp/tern-durability-XXXXXX".utf8CString)
    let folder = try #require(mkdtemp(&template).map { String(cString: $0) })
    let port = Int.random(in: 6000..<15000) * 2
    do { try await body(folder, port) } catch {
        try Subprocess.run(["rm", "-rf", "--one-file-system", folder])
        throw error
    }
    try Subprocess.run(["rm", "-rf", "--one-file-system", folder])
}

@Suite(
    .serialized, .enabled(if: TernProgram.path != nil, "needs the program beside the tests"),
    .timeLimit(.minutes(15)))
struct DurabilityTests {
    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `a power cut loses no acknowledged write`() async throws {
        let broken = try await powerCuts(afterMilliseconds: [5, 40, 90, 200, 350, 20])
        #expect(broken.isEmpty, "\(broken)")
    }

    /// Shows that the test above would detect lost writes.
    @Test(.enabled(if: LoopDisk.isPossible && Subprocess.find("strace") != nil, "needs root, loop devices, strace"))
    func `a store whose syncs do nothing is caught by a power cut`() async throws {
        let broken = try await powerCuts(
            afterMilliseconds: [200, 300, 400, 200, 300, 400], injection: "fdatasync:retval=0")
        #expect(!broken.isEmpty)
    }

    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `a disk gets its power back although its old file system is still in use`() async throws {
        try await withFolder { folder, _ in
            let disk = try LoopDisk(folder)
            // Another test's new mount namespace holds the file system in the same way.
            try Files.makeDirectory(folder + "/held")
            try Subprocess.run(["mount", "--bind", disk.path, folder + "/held"])
            let written = Result { try disk.afterPowerCut { try Files.makeDirectory(disk.path + "/new") } }
            try Subprocess.run(["umount", folder + "/held"])
            try written.get()
        }
    }

    /// Writes and cuts the power repeatedly on one disk; returns the acknowledged writes that were lost.
    private func powerCuts(afterMilliseconds: [Int], injection: String? = nil) async throws -> [String] {
        var broken: [String] = []
        try await withFolder { folder, port in
            let disk = try LoopDisk(folder)
            let promises = Promises()
            do {
                for milliseconds in Array(repeating: afterMilliseconds, count: rounds).joined() where broken.isEmpty {
                    let store = try StoreProcess(
                        folder: folder, data: "\(disk.path)/data", port: port, injection: injection)
                    #expect(try await store.becomesReady(), "\(store.lastWords)")
                    try await cut(disk, store, promises, afterMilliseconds: milliseconds)
                    let again = try StoreProcess(folder: folder, data: "\(disk.path)/data", port: port)
                    // A store that cannot start after the cut has lost its writes.
                    broken = try await again.becomesReady() ? try await unkept(again, promises) : [again.lastWords]
                    await again.kill()
                }
            } catch {
                try disk.unmount()
                throw error
            }
            #expect(promises.acknowledged > 0)
            try disk.unmount()
        }
        return broken
    }

    private func cut(
        _ disk: LoopDisk, _ store: StoreProcess, _ promises: Promises, afterMilliseconds: Int
    ) async throws {
        try await promises.write(to: store) {
            try await promises.grow(by: 10, afterMilliseconds: afterMilliseconds, in: store)
            try disk.cutPower()
            // A store that goes on after the cut must not acknowledge writes.
            try await Task.sleep(for: .milliseconds(50))
            await store.kill()
        }
        try disk.restorePower()
    }

    /// The system calls at which the store is killed, by name and count: the first ones of a start with data, and some
    /// later ones.
    private static let places: [(call: String, when: [Int])] = [
        ("pwrite64", [1, 2, 3, 7, 12, 40, 90]), ("fdatasync", [1, 2, 3, 10, 60]), ("fsync", [1]), ("ftruncate", [1]),
        ("sync_file_range", [1]), ("openat", [20, 40]), ("write", [1, 2, 4])
    ]
    /// The same for a first start, which creates the directories, the files and the copy of the member list.
    private static let firstPlaces: [(call: String, when: [Int])] = [
        ("mkdir", [1, 2]), ("write", [1, 2, 3, 5]), ("rename", [1, 2]), ("fsync", [1, 2, 4]),
        ("unlink", [1]), ("ftruncate", [1]), ("pwrite64", [1, 2, 5, 9]), ("fdatasync", [1, 2, 9])
    ]

    @Test(.enabled(if: Subprocess.find("strace") != nil, "needs strace"))
    func `a kill at counted system calls loses no acknowledged write`() async throws {
        try await withFolder { folder, port in
            let promises = Promises()
            var deaths = 0
            for (call, when) in Self.places {
                for number in when {
                    for _ in 0..<rounds {
                        let isDead = try await die(at: call, number, folder, port, promises)
                        deaths += isDead ? 1 : 0
                    }
                }
            }
            let store = try StoreProcess(folder: folder, data: "\(folder)/data", port: port)
            #expect(try await store.becomesReady(), "\(store.lastWords)")
            try await check(store, promises)
            await store.kill()
            #expect(promises.acknowledged > 0)
            let tried = rounds * Self.places.reduce(0) { $0 + $1.when.count }
            #expect(deaths * 2 > tried, "only \(deaths) deaths of \(tried): the store no longer makes these calls")
        }
    }

    @Test(.enabled(if: Subprocess.find("strace") != nil, "needs strace"))
    func `after a kill at counted system calls of a first start the next start succeeds`() async throws {
        try await withFolder { folder, port in
            var deaths = 0, tried = 0
            for (call, when) in Self.firstPlaces {
                for number in when {
                    let promises = Promises()
                    let data = "\(folder)/\(call)-\(number)"
                    tried += 1
                    deaths += try await die(at: call, number, folder, port, promises, data: data) ? 1 : 0
                    let store = try StoreProcess(folder: folder, data: data, port: port)
                    #expect(try await store.becomesReady(), "\(call) \(number): \(store.lastWords)")
                    try await check(store, promises)
                    await store.kill()
                }
            }
            #expect(deaths * 2 > tried, "only \(deaths) deaths of \(tried): the store no longer makes these calls")
        }
    }

    /// Whether the injected signal killed it.
    private func die(
        at call: String, _ number: Int, _ folder: String, _ port: Int, _ promises: Promises, data: String? = nil
    ) async throws -> Bool {
        let store = try StoreProcess(
            folder: folder, data: data ?? "\(folder)/data", port: port,
            injection: "\(call):signal=SIGKILL:when=\(number)")
        if try await store.becomesReady() {
            try await check(store, promises, mayDie: true)
            try await promises.write(to: store) {
                try await promises.grow(by: 100, afterMilliseconds: 300, in: store)
            }
        }
        let isDead = store.hasEnded
        await store.kill()
        return isDead
    }

    @Test(
        .enabled(if: Subprocess.find("strace") != nil, "needs strace"),
        arguments: [
            "fdatasync:error=EIO:when=40+", "pwrite64:error=EIO:when=120+", "sync_file_range:error=EIO:when=2+"
        ])
    func `a failing disk ends the process, with a reason and without a lost write`(injection: String) async throws {
        try await withFolder { folder, port in
            let promises = Promises()
            let store = try StoreProcess(folder: folder, data: "\(folder)/data", port: port, injection: injection)
            #expect(try await store.becomesReady())
            try await promises.write(to: store) {
                try await eventually("it ends, since its disk fails") { store.hasEnded }
            }
            await store.kill()
            #expect(store.lastWords.contains("errno 5"), "\(store.lastWords)")
            let again = try StoreProcess(folder: folder, data: "\(folder)/data", port: port)
            #expect(try await again.becomesReady())
            try await check(again, promises)
            await again.kill()
        }
    }

    @Test(.enabled(if: Subprocess.find("strace") != nil, "needs strace"))
    func `the store works on a file system without sync_file_range`() async throws {
        try await goesOn(with: "sync_file_range:error=ESPIPE", milliseconds: 3000)
    }

    @Test(.enabled(if: Subprocess.find("strace") != nil, "needs strace"))
    func `writes without disk space wait, and succeed once there is space`() async throws {
        try await goesOn(with: "pwrite64:error=ENOSPC:when=100..112", milliseconds: 1000)
    }

    /// The store goes on with the injected errors, and no write is lost.
    private func goesOn(with injection: String, milliseconds: Int) async throws {
        try await withFolder { folder, port in
            let promises = Promises()
            let store = try StoreProcess(folder: folder, data: "\(folder)/data", port: port, injection: injection)
            #expect(try await store.becomesReady())
            try await promises.write(to: store) {
                try await promises.grow(by: 100, afterMilliseconds: milliseconds, in: store)
            }
            #expect(!store.hasEnded, "\(store.lastWords)")
            #expect(try await store.becomesReady())
            try await check(store, promises)
            await store.kill()
            let again = try StoreProcess(folder: folder, data: "\(folder)/data", port: port)
            #expect(try await again.becomesReady())
            try await check(again, promises)
            await again.kill()
        }
    }

    @Test(.enabled(if: Subprocess.find("strace") != nil, "needs strace"), .timeLimit(.minutes(5)))
    func `a store with a full disk ends on SIGTERM`() async throws {
        try await withFolder { folder, port in
            let promises = Promises()
            let store = try StoreProcess(
                folder: folder, data: "\(folder)/data", port: port, injection: "pwrite64:error=ENOSPC:when=100+")
            #expect(try await store.becomesReady())
            try await promises.write(to: store) {
                for _ in 0..<50 where !store.hasEnded { try await Task.sleep(for: .milliseconds(10)) }
            }
            #expect(!store.hasEnded, "\(store.lastWords)")
            try await store.terminate()
            await store.kill()
            let again = try StoreProcess(folder: folder, data: "\(folder)/data", port: port)
            #expect(try await again.becomesReady())
            try await check(again, promises)
            await again.kill()
        }
    }

    /// Checks that no acknowledged write is lost.
    private func check(_ store: StoreProcess, _ promises: Promises, mayDie: Bool = false) async throws {
        let broken = try await unkept(store, promises, mayDie: mayDie)
        #expect(broken.isEmpty, "\(broken)")
    }

    private func unkept(_ store: StoreProcess, _ promises: Promises, mayDie: Bool = false) async throws -> [String] {
        try await eventualValue("an answer to a linearizable read, \(store.lastWords)") {
            if let stored = try await store.values(Promises.prefix) { return promises.broken(by: stored) }
            return mayDie && store.hasEnded ? [] : nil
        }
    }
}
