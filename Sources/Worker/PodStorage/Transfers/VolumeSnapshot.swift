// Copies volumes on their node as a power cut would have left them, all at one moment. Passes run beside the pods until
// little is left to copy, and the pods are paused only for the last one (decision 0136).
import API
import LocalVolumes
import NodeHost
import Synchronization
import System
import TreeCopy

/// Only one long step of its transfer uses it at a time.
final class VolumeSnapshot: @unchecked Sendable {
    /// So many pauses may end without a copy.
    private static let pausesMax: Int = 3
    /// The attempts, a second apart, to find the pods between two of their own steps.
    private static let attemptsMax: Int = 60
    /// The free space is measured after so much work, in bytes.
    private static let roomIntervalBytes: Int = 4 << 20
    private static let entryBytes: Int = 4096

    private let transfer: VolumeTransfer
    private let freezer: PodFreezer
    /// The generation of each volume, by its name.
    private let generations: [String: Int64]
    private var mirrors: [TreeMirror] = []
    private var identities: [String: String] = [:]
    /// The `LocalVolumeRecord.settledGroup` of each volume that has one. It must stay with the files.
    private(set) var settledGroups: JSON = [:]
    private var unmeasuredBytes: Int = 0

    private var store: LocalVolumeStore { transfer.room.store }
    private var names: [String] { generations.keys.sorted() }

    init(of generations: [String: Int64], for transfer: VolumeTransfer, _ freezer: PodFreezer) {
        (self.generations, self.transfer, self.freezer) = (generations, transfer, freezer)
    }

    /// Returns the identities of the directories, and the length of the pause.
    func take(pauseSecondsMax: Int) async throws -> JSON {
        try await transfer.blocking { [self] in try begin() }
        var pauses: Int = 0
        for _ in 0..<Self.attemptsMax {
            try await transfer.blocking { [self] in try pass(.live) }
            do {
                let milliseconds: Int64 = try await withTurns(names[...]) { [self] in try lastPass(pauseSecondsMax) }
                return ["identities": JSON(identities), "pauseMilliseconds": .int(milliseconds)]
            } catch let setback as PodFreezer.Setback {
                if setback != .podIsBusy { pauses += 1 }
                guard pauses < Self.pausesMax else {
                    throw VolumeError(
                        "\(pauses) pauses of \(pauseSecondsMax) s were too short for the files that had changed. Put "
                            + "the volumes on XFS or Btrfs, or raise --pause-max of 'tern offsite enable'")
                }
                try await Task.sleep(for: .seconds(1))
            }
        }
        throw VolumeError("its pods keep starting or stopping containers, so they cannot be paused")
    }

    /// The first part of a move. The second pass takes the files that were too recent for the first.
    func takeLive() async throws {
        try await transfer.blocking { [self] in
            try begin()
            try pass(.live)
        }
    }

    /// The last part of a move. Without a first part, the archives come from the volumes themselves.
    func takeStopped() async throws {
        _ = try await withTurns(names[...]) { [self] in
            guard try names.allSatisfy({ try store.usage.users(of: $0).isEmpty }) else {
                throw VolumeError("a pod still uses the volume")
            }
            guard !mirrors.isEmpty else {
                for name in names {
                    _ = try identity(of: name)
                    transfer.noteCopied(name, packedBy: TreeArchive.pack(store.folder.directory(name)))
                }
                return 0
            }
            _ = try lastPass(0)
            for (name, mirror) in zip(names, mirrors) {
                transfer.noteCopied(name, packedBy: try TreeChanges.pack(mirror))
            }
            return 0
        }
    }

    private func begin() throws {
        guard mirrors.isEmpty else { throw VolumeError("the transfer has copied its volumes already") }
        try transfer.room.require()
        for name in names {
            identities[name] = try identity(of: name)
            mirrors.append(try TreeMirror(of: store.folder.directory(name), in: "\(transfer.folder)/\(name)"))
            transfer.noteCopied(name, packedBy: TreeArchive.pack(transfer.data(of: name)))
        }
        try pass(.live)
    }

    /// Throws unless the directory is the volume's data. A copy of any other would pass for its newest state.
    private func identity(of name: String) throws -> String {
        let path: String = try LocalVolumeCleaner.path(name, below: store.rootDirectory)
        guard Files.isRealDirectory(path) else { throw VolumeError("\(path) is missing") }
        let (found, record) = (try LocalVolumeSighting.identity(of: path).text, try store.folder.record(name))
        guard record?.identity ?? found == found, record?.generation ?? 0 >= generations[name] ?? 0 else {
            throw VolumeError("\(path) is not the directory that the claim's pods have used")
        }
        let group: UInt32? = record?.identity == nil ? Files.status(path)?.group : record?.settledGroup
        settledGroups[name] = group.map { JSON.int(Int64($0)) }
        return found
    }

    /// With the volumes' turns, no further pod gets them.
    private func withTurns(
        _ names: ArraySlice<String>, _ body: @escaping @Sendable () throws -> Int64
    ) async throws
        -> Int64
    {
        guard let name = names.first else { return try await transfer.blocking(body) }
        return try await store.withTurn(of: name) { try await self.withTurns(names.dropFirst(), body) }
    }

    /// Returns the milliseconds for which pods were paused.
    private func lastPass(_ seconds: Int) throws -> Int64 {
        for name in names where try identity(of: name) != identities[name] {
            throw VolumeError("the directory of \(name) was replaced during the copy")
        }
        let (users, began): (Set<String>, Int64) = (Set(try names.flatMap(store.usage.users)), Clock.steady())
        try freezer.whilePaused(users, seconds: seconds, note: "\(transfer.folder)/paused") { try pass(.last, $0) }
        return users.isEmpty ? 0 : (Clock.steady() - began) / 1_000_000
    }

    private func pass(_ kind: TreeMirror.Pass, _ check: () throws -> Void = {}) throws {
        for mirror in mirrors {
            try mirror.pass(kind) { bytes in
                try check()
                transfer.copiedBytes.wrappingAdd(bytes, ordering: .relaxed)
                unmeasuredBytes += max(bytes, Self.entryBytes)
                guard unmeasuredBytes >= Self.roomIntervalBytes else { return }
                unmeasuredBytes = 0
                try transfer.requireOpen()
                try transfer.room.require()
            }
        }
    }
}
