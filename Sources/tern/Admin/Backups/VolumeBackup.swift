// One backup of the volumes of the class `local`. Each worker copies the volumes of a pod at one moment, and this master
// passes their archives to restic. A volume that fails does not hold back the others, and keeps its earlier copies.
import API
import APIClient
import LocalVolumes
import NIOCore
import Operations
import Program
import TreeCopy

struct VolumeBackup {
    private struct Upload {
        let entry: ClaimSurvey.Entry
        let copy: StoredCopy
        let bytes: Int
        let pauseMilliseconds: Int64
    }

    private static let failuresShownMax: Int = 3

    let client: RESTClient
    let settings: OffsiteSettings

    /// Throws if any volume has no new copy. `open` is called only if there are volumes.
    func run(open: () async throws -> VolumeRepository) async throws {
        let (survey, now): (ClaimSurvey, Double) = (try await ClaimSurvey(client), Timestamp.nowSeconds())
        // A lost volume has a finding of its own, and one that may start empty has no directory yet.
        let wanted: [ClaimSurvey.Entry] = survey.entries.filter {
            $0.coverage(now: now).isWanted && VolumePresence(of: $0.claim).cause == nil
                && !EmptyStart.isAllowed($0.volume ?? [:], $0.claim)
        }
        guard !wanted.isEmpty else { return }
        var (uploads, failures): ([Upload], [String: String]) = ([], [:])
        let (repository, catalog): (VolumeRepository, CopyCatalog)
        do {
            repository = try await open()
            try repository.prepare(for: settings.recipients)
            // While no pod names a claim, only its last copy shows which others belong to it.
            let former: CopyCatalog = wanted.allSatisfy(survey.hasPod) ? CopyCatalog([]) : try repository.catalog()
            for group in survey.groups(of: wanted, formerly: former) {
                do { uploads += try await upload(group, survey, to: repository) } catch {
                    for entry in group { failures[entry.key] = "\(error)" }
                }
            }
            // A restic that was ended with its upload has left its lock.
            if !failures.isEmpty { try repository.awaitLocks() }
            if !uploads.isEmpty { try repository.accept(uploads.map(\.copy.id)) }
            catalog = try repository.catalog()
        } catch {
            for entry in wanted { try await note(entry) { $0.failure = "\(error)" } }
            throw CommandFailure("no volume was copied: \(error)")
        }
        for upload in uploads {
            if catalog.copies(of: upload.copy.claim).contains(where: { $0.set == upload.copy.set }) {
                try await note(upload)
            } else {
                failures[upload.entry.key] = "another backup has removed the copy"
            }
        }
        for entry in wanted { if let failure = failures[entry.key] { try await note(entry) { $0.failure = failure } } }
        try repository.remove(catalog.surplus(keep: settings.keep))
        guard !failures.isEmpty else { return }
        let lines: [String] = failures.map { "\($0.key): \($0.value)" }.sorted()
        throw CommandFailure(
            "\(failures.count) of \(wanted.count) volumes were not copied: "
                + lines.prefix(Self.failuresShownMax).joined(separator: "; "))
    }

    private func upload(
        _ group: [ClaimSurvey.Entry], _ survey: ClaimSurvey, to repository: VolumeRepository
    ) async throws -> [Upload] {
        if let absence = group.compactMap(survey.absence).first { throw CommandFailure(absence) }
        // Its volumes may have data of two moments, and the repeated restore would take that for the newest copy.
        if group.contains(where: \.isHalfRestored) { throw CommandFailure("its restore was interrupted: repeat that") }
        return try await TransferClient.with(client, on: group[0].placement?.node ?? "") { transfer in
            let request: JSON = [
                "volumes": .array(group.compactMap(\.volume)), "pauseSeconds": .int(Int64(settings.pauseSecondsMax))
            ]
            let result: JSON = try await transfer.run(.copy, request)
            let pause: Int64 = Int64(UInt32(clamping: result["pauseMilliseconds"]?.int ?? 0))
            let (time, set) = (
                Int64(Timestamp.nowSeconds() * 1000) - pause, String(UInt64.random(in: 0 ... .max), radix: 16)
            )
            var uploads: [Upload] = []
            for entry in group {
                let identity: String = NameHash.hex(
                    "\(transfer.node) \(result["identities", entry.volumeName]?.string ?? "")")
                var copy: StoredCopy = StoredCopy(
                    claim: entry.key, lineage: "\(entry.volumeName).\(identity.prefix(12))", set: set,
                    setSize: group.count,
                    milliseconds: time, size: entry.size, settledGroup: result["settledGroups", entry.volumeName]?.int)
                let restic: PipedProgram = try repository.receiver(for: copy)
                let bytes: Int = try await transfer.read(entry.volumeName, as: "uploading \(entry.key)") { part, _ in
                    try VolumeRepository.explaining("restic backup") { try part.withUnsafeReadableBytes(restic.write) }
                }
                let output: String = try VolumeRepository.explaining("restic backup") { try restic.finish() }
                copy.id = try VolumeRepository.snapshotID(in: output, bytes: bytes)
                uploads.append(Upload(entry: entry, copy: copy, bytes: bytes, pauseMilliseconds: pause))
            }
            return uploads
        }
    }

    private func note(_ upload: Upload) async throws {
        try await note(upload.entry) { $0 = LastCopy(upload.copy, bytes: upload.bytes, settings) }
        printLine(
            "copied \(upload.entry.key), \(ByteProgress.amount(Int64(upload.bytes))), with a pause of "
                + "\(upload.pauseMilliseconds) ms, and read it back")
    }

    private func note(_ entry: ClaimSurvey.Entry, _ change: (inout LastCopy) -> Void) async throws {
        var last: LastCopy = LastCopy(of: entry.volume ?? [:])
        change(&last)
        do throws(StatusError) {
            _ = try await client.patch(
                .persistentVolumes, namespace: nil, name: entry.volumeName, subresource: nil, type: .merge,
                ["metadata": ["annotations": [LastCopy.annotation: .string(last.text)]]])
        } catch { if !error.isNotFound { throw error } }
    }
}

extension LastCopy {
    /// The copy is overdue when the backup after it has had as long as a backup may take.
    init(_ copy: StoredCopy, bytes: Int, _ settings: OffsiteSettings) {
        self.init(of: [:])
        let seconds: Int64 = copy.milliseconds / 1000
        (time, self.bytes) = (seconds, Int64(bytes))
        do { overdueAt = try CronSchedule(settings.schedule).next(after: seconds) ?? seconds } catch {
            overdueAt = seconds
        }
        overdueAt += Int64(OffsiteSettings.runSecondsMax)
    }
}
