// The lifecycle of CSI volumes on this node: wait for the attachment, stage once per node, publish to each pod, and the
// reverse. CSI calls are idempotent, so after a restart any unfinished step is simply repeated or undone. A volume is
// never unstaged while a pod uses it, and never mounted before the Node's status lists it as in use.
import API
import Glibc
import Logging
import NodeHost
import Pods
import Polling
import Synchronization
import System

package final class DriverVolumes: Sendable {
    /// How long a pod's preparation waits for an attachment before it fails and is retried.
    private static let attachTimeout: Nanoseconds = .seconds(15)

    /// A volume that is published to a pod.
    struct MountedVolume: Sendable {
        var volume: DriverVolume
        /// The name of its claim; nil for inline volumes.
        var claim: String?
    }
    private struct State {
        /// The pods that use each volume, and the volumes that are staged, including those of a previous kubelet
        /// process. Volumes are identified by their `key`, which is their name in the Node's status.
        var ledger = DriverLedger()
        /// The mounted volumes, by pod and volume.
        var mounted: [String: [String: MountedVolume]] = [:]
        /// The volumes that this kubelet process has staged. After a restart, staging is repeated.
        var staged: Set<String> = []
    }

    let registry: DriverRegistry
    let paths: DriverPaths
    let client: any ObjectClient
    private let nodeName: String
    private let records: PodRecords
    private let objects: ObjectCache
    private let tokens: TokenSource
    let logger: Logger
    private let state = Mutex(State())
    /// Serializes the operations on each volume, by its key. The empty key serializes the writes to the Node's status.
    private let turns = KeyedLock()

    package init(
        _ configuration: KubeletConfiguration, registry: DriverRegistry, client: any ObjectClient, objects: ObjectCache,
        tokens: TokenSource, logger: Logger
    ) {
        self.registry = registry
        self.client = client
        self.objects = objects
        self.tokens = tokens
        self.logger = logger
        nodeName = configuration.nodeName
        paths = DriverPaths(root: configuration.rootDirectory)
        records = PodRecords(rootDirectory: configuration.rootDirectory, nodeName: configuration.nodeName)
    }

    /// Volumes that must not be detached, for the Node's status.
    package var inUse: [String] { state.withLock { $0.ledger.inUse } }

    func mounted(_ uid: String) -> [MountedVolume] {
        state.withLock { $0.mounted[uid]?.sorted { $0.key < $1.key }.map(\.value) ?? [] }
    }

    /// Finds the volumes that a previous kubelet process mounted. Must be called before the node's status is reported.
    package func restore() {
        func logRestoreError(_ error: any Error) {
            logger.error("failed to restore a volume of the previous kubelet", metadata: ["error": "\(error)"])
        }
        for (_, record) in paths.staged(on: nodeName, onUnreadable: logRestoreError) {
            state.withLock { $0.ledger.stage(record.key, isAttached: !record.attachment.isEmpty) }
        }
        do {
            for uid in try records.uids() {
                for case (_, let record?) in try paths.published(to: uid, on: nodeName, onUnreadable: logRestoreError) {
                    state.withLock { $0.ledger.addUser(record.key, by: uid, isAttached: !record.attachment.isEmpty) }
                }
            }
        } catch { logRestoreError(error) }
    }

    // MARK: mounting

    /// Publishes a volume for a pod. A volume that is already mounted is reused, even if its driver is unavailable.
    /// `claim` is the name of its PersistentVolumeClaim, or nil for an inline volume. `group` is the pod's `fsGroup`.
    package func mount(
        _ volume: DriverVolume, claim: String? = nil, for pod: JSON, group: gid_t?
    ) async throws -> ReadyVolume {
        guard DriverPaths.isSafePathComponent(volume.driver), DriverPaths.isSafePathComponent(volume.name),
            !volume.handle.isEmpty
        else {
            throw VolumeError("volume \(volume.name) has an invalid name, driver name or volume handle")
        }
        return try await turns.withLock(volume.key) {
            let directory = self.paths.published(volume, to: pod.uid)
            let target = directory + "/mount"
            let savedRecord = self.record(in: directory)
            let isReady =
                try savedRecord?.isPublished == true && savedRecord?.handle == volume.handle
                && Self.isMounted(target, directory)
            if !isReady {
                try await self.prepare(volume, claim, in: directory, for: pod, group)
            }
            self.state.withLock {
                $0.mounted[pod.uid, default: [:]][volume.name] = MountedVolume(volume: volume, claim: claim)
            }
            var ready = ReadyVolume(path: target, isReadOnly: volume.isReadOnly, isRelabelled: !volume.isReadOnly)
            ready.isDevice = volume.capability.isBlock
            return ready
        }
    }

    /// Reads a volume's record; nil if it is missing or damaged. The volume is then mounted again, which rewrites the
    /// record.
    private func record(in directory: String) -> DriverRecord? {
        do { return try DriverRecord.read(directory) } catch {
            logger.warning("failed to read the record of a volume", metadata: ["error": "\(error)"])
            return nil
        }
    }

    private static func isMounted(_ target: String, _ directory: String) throws(FileError) -> Bool {
        try Files.mountPoints(below: directory).contains(target)
    }

    /// Runs the steps of mounting a volume: wait for the attachment, stage, publish, expand, and apply `fsGroup`.
    private func prepare(
        _ volume: DriverVolume, _ claim: String?, in directory: String, for pod: JSON, _ group: gid_t?
    ) async throws {
        let driver = try registry.driver(volume.driver)
        let policy = try await registry.policy(of: volume.driver)
        try policy.validateLifecycleMode(volume)
        let isAttached = policy.requiresAttach && !volume.isEphemeral
        state.withLock { $0.ledger.addUser(volume.key, by: pod.uid, isAttached: isAttached) }
        let context = isAttached ? try await waitForAttachment(of: volume) : [:]
        var record = DriverRecord(volume, node: nodeName, isAttached: isAttached)
        let isNew: Bool = !Files.exists(directory)
        try record.write(to: directory)
        if driver.capabilities.contains(.staging) && !volume.isEphemeral {
            do { try await stage(volume, driver, record, context, group) } catch let error as VolumeError {
                // Nothing was published, so the driver gets no call to undo it.
                if isNew { try DriverPaths.unmountAndRemove(directory) }
                throw error
            }
        }
        do {
            try await publish(volume, in: directory, for: pod, driver, policy, context, group)
        } catch let error as VolumeError where error.isFinal {
            // A volume that the driver has refused from the start needs no unpublishing, which might fail for ever.
            if isNew, try Files.mountPoints(below: directory).isEmpty { try DriverPaths.unmountAndRemove(directory) }
            throw error
        }
        if let claim, driver.capabilities.contains(.expansion) { try await expandIfResized(volume, claim, pod, driver) }
        if let group, !driver.capabilities.contains(.mountGroup), policy.appliesFSGroup(to: volume) {
            try await VolumeOwnership.setGroup(
                directory + "/mount", to: group,
                skipIfRootMatches: pod["spec", "securityContext", "fsGroupChangePolicy"] == "OnRootMismatch")
        }
        record.isPublished = true
        try record.write(to: directory)
    }

    /// Calls `NodeStageVolume`, unless this kubelet process has already staged the volume. `context` is the result of
    /// `waitForAttachment`. A driver with the capability `mountGroup` applies the `fsGroup` (`group`) itself.
    private func stage(
        _ volume: DriverVolume, _ driver: DriverClient, _ record: DriverRecord, _ context: [String: String],
        _ group: gid_t?
    ) async throws {
        guard !state.withLock({ $0.staged.contains(volume.key) }) else { return }
        let directory = paths.staged(volume.driver, volume.handle)
        let isNew: Bool = !Files.exists(directory)
        try record.write(to: directory)
        state.withLock { $0.ledger.stage(volume.key, isAttached: !record.attachment.isEmpty) }
        let path = directory + "/globalmount"
        if try !Self.isMounted(path, directory) { try Files.makeDirectory(path, mode: 0o750) }
        let secrets: [String: String] = try await secrets(volume.stageSecret)
        do throws(VolumeError) {
            try await driver.stage(
                volume, at: path, context, secrets: secrets,
                group: driver.capabilities.contains(.mountGroup) ? group.map(Int64.init) : nil)
        } catch {
            // A volume that the driver has refused from the start needs no unstaging.
            if error.isFinal, isNew, try Files.mountPoints(below: directory).isEmpty {
                try DriverPaths.unmountAndRemove(directory)
                state.withLock { $0.ledger.unstage(volume.key) }
            }
            throw error
        }
        state.withLock { _ = $0.staged.insert(volume.key) }
    }

    /// Calls `NodePublishVolume` for one pod. It is called again on each refresh if the driver requires republishing.
    func publish(
        _ volume: DriverVolume, in directory: String, for pod: JSON, _ driver: DriverClient, _ policy: DriverPolicy,
        _ context: [String: String], _ group: gid_t?
    ) async throws {
        var attributes = volume.attributes
        attributes.merge(policy.podAttributes(pod, isEphemeral: volume.isEphemeral)) { $1 }
        var secrets = try await secrets(volume.publishSecret)
        if !policy.tokenRequests.isEmpty {
            var tokenStatuses: JSON = [:]
            for request in policy.tokenRequests {
                tokenStatuses[request.audience] = try await tokens.status(
                    for: pod, audience: request.audience, seconds: request.seconds)
            }
            let text = String(decoding: tokenStatuses.serialized(), as: UTF8.self)
            let key = "csi.storage.k8s.io/serviceAccount.tokens"
            if policy.putsTokensInSecrets { secrets[key] = text } else { attributes[key] = text }
        }
        try await driver.publish(
            volume, at: directory + "/mount", staging: stagingPath(of: volume, driver), context, attributes: attributes,
            secrets: secrets, group: driver.capabilities.contains(.mountGroup) ? group.map(Int64.init) : nil)
    }

    /// The staging path of a volume; nil if it is not staged.
    func stagingPath(of volume: DriverVolume, _ driver: DriverClient) -> String? {
        guard driver.capabilities.contains(.staging), !volume.isEphemeral else { return nil }
        return paths.staged(volume.driver, volume.handle) + "/globalmount"
    }

    /// Returns the data of a Secret for a call to the driver; empty if `name` is nil.
    func secrets(_ name: ObjectName?) async throws -> [String: String] {
        guard let name else { return [:] }
        guard let keys = try await objects.driverSecret(name) else {
            throw VolumeError("secret \"\(name.namespace)/\(name.name)\" not found")
        }
        return keys.mapValues { String(decoding: $0, as: UTF8.self) }
    }

    // MARK: attachment

    /// Waits until the volume is attached, and returns the metadata from the driver's controller.
    func waitForAttachment(of volume: DriverVolume) async throws -> [String: String] {
        let name = AttachedVolume.attachment(driver: volume.driver, handle: volume.handle, node: nodeName)
        let deadline = Clock.steady() &+ Self.attachTimeout
        var backoff = Backoff<Duration>(from: .milliseconds(50), upTo: .seconds(1))
        // Report the volume as in use before checking the attachment, so that it cannot be detached in between (see
        // `AttachedVolume`).
        var node = try await writeVolumesInUse()
        while true {
            // Both the Node's `status.volumesAttached` and the VolumeAttachment must show the volume as attached.
            if AttachedVolume.attached(to: node).contains(volume.key) {
                let volumeAttachment = try await client.get(AttachedVolume.attachments, namespace: nil, name: name)
                if volumeAttachment["status", "attached"] == true && !volumeAttachment.isBeingDeleted {
                    return volumeAttachment["status", "attachmentMetadata"]?.stringMap ?? [:]
                }
            }
            guard Clock.steady() < deadline else {
                throw VolumeError("volume \(volume.handle) is not attached for volume attachment \(name)")
            }
            try await Task.sleep(for: backoff.next())
            node = try await client.get(.nodes, namespace: nil, name: nodeName)
        }
    }

    /// Writes the volumes in use into the Node's status; returns the Node.
    private func writeVolumesInUse() async throws -> JSON {
        try await turns.withLock("") {
            let status: JSON = ["volumesInUse": AttachedVolume.inUseField(self.inUse)]
            return try await self.client.patch(
                .nodes, namespace: nil, name: self.nodeName, subresource: "status", type: .merge, ["status": status])
        }
    }
}

// Unpublishing and unstaging.
extension DriverVolumes {
    /// Unpublishes a pod's volumes, and unstages those that no other pod uses. The pod's containers must have stopped.
    /// If it throws, a volume is still published, and the call must be repeated. A driver deletes an inline volume when
    /// it unpublishes it, so a pod that will run again `keepsInline`.
    package func release(uid: String, keepsInline: Bool = false) async throws {
        guard DriverPaths.isSafePathComponent(uid) else { return }
        let publishedVolumes = try paths.published(to: uid, on: nodeName) { error in
            logger.error("failed to read the record of a volume", metadata: ["error": "\(error)"])
        }
        if !publishedVolumes.isEmpty {
            // Unmount the subPath bind mounts first, because they would keep the volume busy.
            for path in try Files.mountPoints(below: paths.subPaths(of: uid)).reversed() { try Files.unmount(path) }
        }
        for (directory, record) in publishedVolumes where !keepsInline || record?.isEphemeral == false {
            guard let record else {
                // The driver is unknown, so the volume is unmounted without it.
                try DriverPaths.unmountAndRemove(directory)
                continue
            }
            try await turns.withLock(record.key) {
                let driver = try self.registry.driver(record.driver)
                if try await driver.unpublish(record.handle, from: directory + "/mount") == .unknownVolume {
                    try await self.unmountUnknown(record, in: directory)
                }
                try DriverPaths.unmountAndRemove(directory)
                self.state.withLock { $0.ledger.removeUser(record.key, uid) }
                await self.unstage(record)
            }
            if needsUnstaging(record) { Task { await self.retryUnstaging(record) } }
        }
        let inUseBefore = inUse
        let mayHaveStaged: Bool = state.withLock { $0.ledger.hasUser(uid) }
        state.withLock { state in
            state.ledger.removeUser(all: uid)
            state.mounted[uid] = nil
        }
        if inUseBefore != inUse { await reportInUse() }
        if mayHaveStaged { await releaseUnused() }
    }

    /// Unstages the volumes that no pod uses. A killed kubelet or an unresponsive driver leaves them behind.
    package func releaseUnused() async {
        let stagedVolumes = paths.staged(on: nodeName) { error in
            logger.warning("failed to read the record of a staged volume", metadata: ["error": "\(error)"])
        }
        for (_, record) in stagedVolumes where needsUnstaging(record) { await unstageInTurn(record) }
    }

    /// Whether a volume is staged although no pod uses it.
    package var awaitsUnstaging: Bool { state.withLock { $0.ledger.hasUnusedStaged } }

    private func needsUnstaging(_ record: DriverRecord) -> Bool {
        let isUsed: Bool = state.withLock { $0.ledger.isUsed(record.key) }
        return !isUsed && Files.exists(paths.staged(record.driver, record.handle))
    }

    /// Retries sooner than `releaseUnused` would, because a pod on another node may wait for the volume.
    private func retryUnstaging(_ record: DriverRecord) async {
        for seconds: Int in [1, 2, 4, 8, 16] where needsUnstaging(record) {
            do { try await Task.sleep(for: .seconds(seconds)) } catch { return }
            await unstageInTurn(record)
        }
    }

    private func unstageInTurn(_ record: DriverRecord) async {
        do { try await turns.withLock(record.key) { await self.unstage(record) } } catch {
            logger.warning("failed to unstage a volume", metadata: ["volume": "\(record.handle)", "error": "\(error)"])
        }
    }

    /// Unstages a volume unless a pod uses it. A failure is only logged, so that it does not block the pod's
    /// termination; `releaseUnused` retries later.
    private func unstage(_ record: DriverRecord) async {
        let directory = paths.staged(record.driver, record.handle)
        guard needsUnstaging(record) else { return }
        state.withLock { _ = $0.staged.remove(record.key) }
        do {
            let driver = try registry.driver(record.driver)
            if driver.capabilities.contains(.staging),
                try await driver.unstage(record.handle, from: directory + "/globalmount") == .unknownVolume
            {
                try await unmountUnknown(record, in: directory)
            }
            try DriverPaths.unmountAndRemove(directory)
        } catch {
            let text = (error as? VolumeError)?.message ?? "\(error)"
            return logger.warning(
                "failed to unstage a volume", metadata: ["volume": "\(record.handle)", "error": "\(text)"])
        }
        state.withLock { $0.ledger.unstage(record.key) }
        if !record.attachment.isEmpty { await reportInUse() }
    }

    /// Unmounts a volume that its driver no longer knows, because retrying the driver would never succeed. The unmount
    /// is not lazy: a busy mount is an error, so that the volume stays in use and attached.
    private func unmountUnknown(_ record: DriverRecord, in directory: String) async throws {
        try await TimedFileOperation.run("umount", directory) {
            for path in try Files.mountPoints(below: directory).reversed() {
                guard umount2(path, Int32(UMOUNT_NOFOLLOW)) == 0 else { throw FileError("umount", path) }
            }
        }
        logger.warning(
            "unmounted a volume directly because its driver does not know it",
            metadata: ["volume": "\(record.handle)", "driver": "\(record.driver)"])
    }

    /// Reports the volumes in use. A failure is harmless, because the next Node status update includes them too.
    private func reportInUse() async {
        do { _ = try await writeVolumesInUse() } catch {
            logger.debug("failed to report the volumes in use", metadata: ["error": "\(error)"])
        }
    }
}
