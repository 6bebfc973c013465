// Answers the `TransferStep`s on a worker. It removes the files of a transfer that has ended, whose command has fallen
// silent, or whose disk runs short of space.
import API
import LocalVolumes
import Logging
import NIOCore
import NodeHost
import Synchronization
import System

package final class VolumeTransfers: Sendable {
    private static let transfersMax: Int = 16

    private let room: TransferRoom
    private let freezer: PodFreezer
    private let node: String
    private let logger: Logger
    private let open: Mutex<[String: VolumeTransfer]> = Mutex([:])
    private let snapshots: Mutex<[String: VolumeSnapshot]> = Mutex([:])

    private var store: LocalVolumeStore { room.store }
    private var folder: String { "\(store.folder.path)/transfers" }

    package init(_ configuration: KubeletConfiguration, store: LocalVolumeStore, freezer: PodFreezer, logger: Logger) {
        room = TransferRoom(store: store, thresholds: configuration.evictionThresholds)
        (self.freezer, node, self.logger) = (freezer, configuration.nodeName, logger)
    }

    /// Resumes the pods of an earlier worker's transfers, and leaves their files to `LocalVolumeStore.sweep`.
    package func removeLeftovers() async {
        do {
            try await TimedFileOperation.run("list", folder) { [self] in
                for id in try Files.listIfPresent(folder) where open.withLock({ $0[id] == nil }) {
                    try freezer.resume(noted: "\(folder)/\(id)/paused")
                    try store.folder.beginErasing("\(folder)/\(id)", of: "transfer")
                }
            }
        } catch { logger.warning("failed to remove the files of transfers", metadata: ["error": "\(error)"]) }
    }

    /// Returns the body of the answer; nil if the transfer is unknown.
    package func perform(
        _ step: TransferStep, id: String, volume: String?, offset: Int, body: ByteBuffer
    ) async throws -> [UInt8]? {
        if step == .begin { try await begin(id) }
        guard let transfer = open.withLock({ $0[id] }) else { return nil }
        transfer.noteRequest()
        let name: String = volume ?? ""
        if volume != nil || step == .write { _ = try LocalVolumeCleaner.path(name, below: store.rootDirectory) }
        func tree() throws -> JSON { try JSON.parse(Array(body.readableBytesView)) }
        do {
            switch step {
            case .begin: break
            case .status: return try transfer.status().serialized()
            case .copy, .copyLive, .copyStopped: try copy(step, try tree(), for: transfer, id)
            case .read: return try await transfer.blocking { try transfer.read(name, at: offset) }
            case .write:
                try await transfer.blocking {
                    try body.withUnsafeReadableBytes { try transfer.write($0, of: name, at: offset) }
                }
            case .finish:
                try transfer.start {
                    try await transfer.blocking { try transfer.finish(name, at: offset) }
                    return [:]
                }
            case .offer: try await offer(name, try tree(), from: transfer)
            case .settle: try await settle(name, try tree())
            case .end:
                transfer.end("the transfer has ended")
                if !transfer.isWorking { await remove(transfer, id) }
            }
        } catch {
            // A step that fails because the transfer was ended has the reason of that.
            try transfer.requireOpen()
            throw error
        }
        return []
    }

    private func begin(_ id: String) async throws {
        guard UInt64(id, radix: 16) != nil else { throw VolumeError("a transfer's ID is a hexadecimal number") }
        let transfer: VolumeTransfer = VolumeTransfer(folder: "\(folder)/\(id)", room: room)
        try open.withLock { open in
            guard open[id] == nil, open.count < Self.transfersMax else {
                throw VolumeError("the node has \(open.count) transfers of volumes already")
            }
            open[id] = transfer
        }
        Task { await watch(transfer, id) }
        try await transfer.blocking { [store] in
            try Files.makeDirectory(store.folder.path, mode: 0o700, isDurable: true)
            try Files.makeDirectory(transfer.folder, mode: 0o700)
        }
    }

    /// An ended transfer stays known for a while, so that its command learns the reason.
    private func watch(_ transfer: VolumeTransfer, _ id: String) async {
        var isErased: Bool = false
        while transfer.silentSeconds < TransferStep.silenceSecondsMax || transfer.isWorking {
            do { try await Task.sleep(for: .milliseconds(500)) } catch { return }
            guard open.withLock({ $0[id] != nil }) else { return }
            if transfer.silentSeconds >= TransferStep.silenceSecondsMax {
                transfer.end("its command has fallen silent")
            }
            if transfer.copiedBytes.load(ordering: .relaxed) > 0, !transfer.hasEnded {
                // The pods' writes take more space while a copy shares their blocks.
                do { try await transfer.blocking(room.require) } catch { transfer.end("\(error)") }
            }
            guard transfer.hasEnded, !transfer.isWorking, !isErased else { continue }
            await erase(transfer)
            isErased = true
        }
        transfer.end("its command has fallen silent")
        await remove(transfer, id)
    }

    private func remove(_ transfer: VolumeTransfer, _ id: String) async {
        await erase(transfer)
        open.withLock { $0[id] = nil }
        snapshots.withLock { $0[id] = nil }
    }

    private func erase(_ transfer: VolumeTransfer) async {
        do {
            try await store.withTurn(of: transfer.folder) { [store] in
                try await transfer.blocking { try store.folder.beginErasing(transfer.folder, of: "transfer") }
            }
            try await store.finishErasing()
        } catch { logger.warning("failed to remove the files of a transfer", metadata: ["error": "\(error)"]) }
    }

    private func copy(_ step: TransferStep, _ request: JSON, for transfer: VolumeTransfer, _ id: String) throws {
        var generations: [String: Int64] = [:]
        for volume in request["volumes"]?.elements ?? [] {
            generations[volume.name] = VolumePlacement(of: volume)?.generation ?? 0
        }
        let seconds: Int = Int(UInt16(clamping: request["pauseSeconds"]?.int ?? 0))
        let snapshot: VolumeSnapshot =
            snapshots.withLock { $0[id] } ?? VolumeSnapshot(of: generations, for: transfer, freezer)
        snapshots.withLock { $0[id] = snapshot }
        try transfer.start {
            var result: JSON = [:]
            switch step {
            case .copyLive: try await snapshot.takeLive()
            case .copyStopped: try await snapshot.takeStopped()
            default: result = try await snapshot.take(pauseSecondsMax: seconds)
            }
            result["settledGroups"] = snapshot.settledGroups
            return result
        }
    }

    private func offer(_ name: String, _ request: JSON, from transfer: VolumeTransfer) async throws {
        guard transfer.hasReceived(name), let claim = request["claim"], let volume = request["volume"]
        else { throw VolumeError("the node has not received all files of \(name)") }
        try await store.change(name) { folder in
            var record: LocalVolumeRecord = LocalVolumeRecord(claim: claim)
            record.note(claim, volume)
            record.settledGroup = request["settledGroup"]?.int.flatMap { UInt32(exactly: $0) }
            try folder.offer(transfer.data(of: name), as: name, record)
        }
    }

    private func settle(_ name: String, _ request: JSON) async throws {
        guard let claim = request["claim"], let placement = request["volume"].flatMap({ VolumePlacement(of: $0) })
        else {
            throw VolumeError("\(name) is not a volume of the built-in provisioner")
        }
        try await store.change(name) { [node, usage = store.usage] folder in
            if placement.node == node {
                try folder.settle(name, generation: placement.generation, claim: claim, usage: usage)
            } else if try folder.record(name)?.generation ?? 0 < placement.generation {
                try folder.retire(name, claim: claim, usage: usage)
            }
        }
    }
}
