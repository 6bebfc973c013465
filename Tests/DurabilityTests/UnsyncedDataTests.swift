// What `tern kill --power` takes from files, beside what a file system loses when it is shut down.
import Glibc
import LocalHosts
import System
import TestDisk
import TestSupport
import Testing

@Suite struct UnsyncedDataTests {
    private static let block: [UInt8] = [UInt8](repeating: 7, count: 8192)

    private func write(below folder: String) throws {
        try Files.makeDirectory("\(folder)/a")
        for name in ["synced", "a/grown"] { try Files.write(Self.block, to: "\(folder)/\(name)", isDurable: true) }
        try OpenFile(open("\(folder)/a/grown", O_WRONLY | O_APPEND), "grown").append(Self.block)
        try Files.write(Self.block, to: "\(folder)/new")
        // This commits the journal, with the new file's name.
        try Files.write("x", to: "\(folder)/last", isDurable: true)
    }

    private func keptBytes(below folder: String) throws -> [Int] {
        try ["synced", "a/grown", "new"].map { name in try Files.read("\(folder)/\(name)").count { $0 != 0 } }
    }

    @Test(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
    func `the data that is taken is the data that a power cut loses`() async throws {
        try await withFolder { folder, _ in
            let disk = try LoopDisk(folder)
            let (taken, cut) = ("\(disk.path)/taken", "\(disk.path)/cut")
            let outcome = Result {
                for folder in [taken, cut] { try write(below: folder) }
                try Files.link(cut, at: "\(taken)/link")
                #expect(try UnsyncedData.isKnown(below: taken))
                #expect(try UnsyncedData(below: taken).lose().sorted() == ["\(taken)/a/grown", "\(taken)/new"])
                #expect(Files.status("\(taken)/new")?.size == 0)
                return try keptBytes(below: taken)
            }
            let real: [Int] = try disk.afterPowerCut { try keptBytes(below: cut) }
            #expect(try outcome.get() == real)
            #expect(real == [8192, 8192, 0])
        }
    }
}
