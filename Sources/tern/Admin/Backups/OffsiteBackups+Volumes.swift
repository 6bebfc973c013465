// The part of the offsite backups that has the volumes: their repository, their backup, and `tern volume restore`.
import API
import APIClient
import LocalVolumes
import NIOCore
import Operations
import Program
import System
import TreeCopy

extension OffsiteBackups {
    func requireClient() async throws -> RESTClient {
        guard let client = try await client() else {
            throw CommandFailure("volumes need the API: run this on a master")
        }
        return client
    }

    /// Chooses the name and the password of the repository, once for the cluster. This precedes a backup of the objects,
    /// so that each of those has them.
    func nameRepository() async throws {
        guard try await store.read(OffsiteSettings.repositoryKey).value == .none else { return }
        func random() -> String { String(UInt64.random(in: 1 << 60 ... .max), radix: 16) }
        let key: SettingsKey = try await SettingsKey.findOrCreate(through: try await requireClient())
        let password: String = try key.seal(
            Array((0..<4).map { _ in random() }.joined().utf8), at: OffsiteSettings.repositoryKey)
        _ = try await store.write(
            OffsiteSettings.repositoryKey,
            ["name": .string("volumes-\(random().prefix(8))"), "password": .string(password)],
            ifUnchanged: [OffsiteSettings.repositoryKey: .none])
    }

    /// `folder` is one of `withWorkFolder`.
    private func repository(
        _ settings: OffsiteSettings, in folder: String, _ client: RESTClient
    ) async throws
        -> VolumeRepository
    {
        guard let stored = try await store.read(OffsiteSettings.repositoryKey).value else {
            throw CommandFailure("this cluster has made no backup of volumes: see tern offsite enable --volumes")
        }
        guard let key = try await SettingsKey.find(through: client) else { throw SettingsKey.lost }
        let password: [UInt8] = try key.open(stored["password"]?.string ?? "", at: OffsiteSettings.repositoryKey)
        return try VolumeRepository(
            OffsiteRemote.path(stored["name"]?.string ?? "", in: settings.remote),
            password: String(decoding: password, as: UTF8.self), configuration: "\(folder)/rclone.conf", scratch: folder
        )
    }

    func backUpVolumes(_ settings: OffsiteSettings, _ scratch: OpenFile) async throws {
        guard settings.coversVolumes else { return }
        let client: RESTClient = try await requireClient()
        try await withWorkFolder(settings, scratch) { folder in
            try await VolumeBackup(client: client, settings: settings).run {
                try await repository(settings, in: folder, client)
            }
        }
    }

    /// The copies of one claim, newest first.
    package func copies(of claim: ClaimVolume) async throws -> CommandReport {
        let (settings, client): (OffsiteSettings, RESTClient) = (try await self.settings().0, try await requireClient())
        var copies: [StoredCopy] = []
        try await withWorkFolder(settings, try lockScratch()) { folder in
            copies = try await repository(settings, in: folder, client).catalog().copies(of: claim.key)
        }
        let now: Double = Timestamp.nowSeconds()
        let rows: [[String]] = copies.map { [Timestamp.text($0.seconds), $0.age(now: now), $0.lineage] }
        return CommandReport(
            rows.isEmpty
                ? "The backup has no copy of \(claim.key)." : TextTable(["TIME", "AGE", "DIRECTORY"], rows).text,
            ["items": .array(rows.map { ["time": .string($0[0]), "directory": .string($0[2])] })])
    }

    package func restore(_ request: VolumeRestoreRequest, consent: Consent) async throws {
        let (settings, client): (OffsiteSettings, RESTClient) = (try await self.settings().0, try await requireClient())
        var catalog: CopyCatalog = CopyCatalog([])
        // The question is asked without the lock, which would hold back this master's backups.
        try await withWorkFolder(settings, try lockScratch()) { folder in
            catalog = try await repository(settings, in: folder, client).catalog()
        }
        var plan: VolumeRestorePlan = try VolumeRestorePlan(request, try await ClaimSurvey(client), catalog)
        for key in plan.uncopied { printError("warning: the backup has no copy of \(key)") }
        guard !plan.steps.isEmpty else {
            guard plan.uncopied.isEmpty else { throw CommandFailure("nothing was restored") }
            return printLine("No volume is lost.")
        }
        for line in CopyCatalog(plan.steps.flatMap(\.copies)).summary(now: Timestamp.nowSeconds()) { printLine(line) }
        plan = try await consent.obtain(
            for: { try VolumeRestorePlan(request, try await ClaimSurvey(client), catalog) }, effect: \.effect)
        var failures: [String] = []
        try await withWorkFolder(settings, try lockScratch()) { folder in
            let repository: VolumeRepository = try await repository(settings, in: folder, client)
            for step in plan.steps {
                do { try await restore(step, from: repository, settings, client) } catch {
                    failures.append("\(step.items.map(\.key).joined(separator: ", ")) is not restored: \(error)")
                }
            }
        }
        guard failures.isEmpty else { throw CommandFailure(failures.joined(separator: "\n")) }
    }

    /// The pods run on while the files arrive.
    private func restore(
        _ step: VolumeRestorePlan.Step, from repository: VolumeRepository, _ settings: OffsiteSettings,
        _ client: RESTClient
    ) async throws {
        var (items, groups): ([VolumeSwitch.Item], JSON) = (step.items, [:])
        try await VolumeSwitch.requireAdmission(of: items, client)
        try await TransferClient.with(client, on: step.node.name) { transfer in
            for (index, copy) in step.copies.enumerated() {
                let bytes: Int = try await send(try repository.archive(of: copy), for: items[index], to: transfer)
                if items[index].key == copy.claim { items[index].lastCopy = LastCopy(copy, bytes: bytes, settings) }
                groups[items[index].volume.name] = copy.settledGroup.map { JSON.int($0) }
            }
            try await VolumeSwitch(.restore, client, items, to: step.node).run(into: transfer) { groups }
        }
        for (copy, item) in zip(step.copies, items) {
            printLine("restored \(item.key) as of \(Timestamp.text(copy.seconds)) on \(step.node.name)")
        }
    }

    private func send(
        _ restic: PipedProgram, for item: VolumeSwitch.Item, to transfer: TransferClient
    ) async throws -> Int {
        var (offset, progress): (Int, ByteProgress) = (0, ByteProgress("restoring \(item.key)"))
        var part: [UInt8] = try restic.read(TransferStep.partBytes)
        while !part.isEmpty {
            let (start, bytes): (Int, ByteBuffer) = (offset, ByteBuffer(bytes: part))
            async let sent: ByteBuffer = transfer.send(.write, volume: item.volume.name, offset: start, bytes: bytes)
            let next: [UInt8] = try restic.read(TransferStep.partBytes)
            _ = try await sent
            (offset, part) = (offset + part.count, next)
            progress.show(offset)
        }
        _ = try VolumeRepository.explaining("restic dump") { try restic.finish() }
        try await transfer.run(.finish, volume: item.volume.name, offset: offset)
        return offset
    }
}

extension MasterRestore {
    /// Says which volumes the offsite backup has. A failure is only a warning, because the objects are restored anyway.
    func volumeOffer(_ plan: Plan, in scratch: String) -> [String] {
        guard let folder = plan.volumeRepository else { return [] }
        let offer: String =
            "No volume is restored yet. When the nodes have joined, and unless the old disks return: "
            + "tern volume restore --lost"
        guard let identityFile, rcloneConfig != nil || !Files.exists(file) else { return [offer] }
        do {
            try OffsiteRemote(configuration: rcloneConfig, scratch: scratch, secondsMax: 60).fetch(
                OffsiteRemote.path(VolumeRepository.passwordFile, in: folder), identity: identityFile,
                to: "\(scratch)/opened")
            let repository: VolumeRepository = try VolumeRepository(
                folder, password: try Files.text("\(scratch)/opened"), configuration: rcloneConfig, scratch: scratch)
            return ["The backup has these volumes:"] + (try repository.catalog().summary(now: Timestamp.nowSeconds()))
                + [offer]
        } catch { return ["warning: the copies of the volumes cannot be listed: \(error)", offer] }
    }
}
