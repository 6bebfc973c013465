// Provides a container's image. It applies the pull policy, finds credentials, and checks whether the pod may use an
// image that is already on the node. Messages match the Kubernetes kubelet's.
import API
import CRI
import Logging
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

/// Why an image is not available, as `state.waiting` shows it.
package struct ImageError: Error, Sendable, Equatable {
    package var reason: String
    package var message: String
    /// The image whose pull failed; nil for other errors.
    package var image: String?
}

package final class ImageSource: Sendable {
    /// Records an event about the pod.
    package typealias RecordEvent = @Sendable (_ isWarning: Bool, _ reason: String, _ message: String) -> Void

    /// The two types of events, as values for `isWarning`.
    private static let warning = true
    private static let normal = false

    private static let nodeConfigurationBytesMax = 1 << 20
    private static let removalPollInterval: Duration = .milliseconds(50)
    /// The runtime errors that have their own waiting reason, with Kubernetes' message for each.
    private static let namedErrors = [
        ("RegistryUnavailable", "the registry is unavailable"),
        ("SignatureValidationFailed", "the signature validation failed")
    ]

    private let runtime: any ContainerRuntime
    private let objects: ObjectCache
    /// The records of pulled images. The lock makes each read-modify-write atomic.
    private let pulled: Mutex<PulledImages>
    private let logger: Logger
    /// The path of the node's own `config.json`, whose credentials are tried after the pod's.
    private let nodeConfiguration: String?
    private let plugins: CredentialPlugins
    private let pulls: ImagePulls
    private let abilities: NodeAbilities
    let pullLedger: Mutex<PullLedger> = Mutex(PullLedger())
    /// The images that starting containers need, and those that are being removed.
    private let uses = Mutex(ImageUsageTracker())
    /// For each repository with a pull that has no record yet: the images that the node had before, by pull.
    private let unrecorded: Mutex<[String: [UInt64: KnownImages]]> = Mutex([:])

    /// `pullsMax` limits the concurrent pulls; nil for no limit.
    package init(
        runtime: any ContainerRuntime, objects: ObjectCache, pulled: PulledImages, nodeConfiguration: String? = nil,
        plugins: CredentialPlugins, pullsMax: Int? = nil, abilities: NodeAbilities, logger: Logger
    ) {
        (self.plugins, self.abilities) = (plugins, abilities)
        self.runtime = runtime
        self.nodeConfiguration = nodeConfiguration
        self.objects = objects
        self.pulled = Mutex(pulled)
        self.logger = logger
        pulls = ImagePulls(runtime: runtime, pullsMax: pullsMax)
    }

    /// Returns a container's image, pulling it if necessary. The image is protected from garbage collection until
    /// `release` is called for `holder`, a key that identifies the container. `previousReference` returns the image
    /// reference of the container's last attempt. `spare` names an image that serves if the node lacks the container's.
    package func ensure(
        _ container: JSON, _ pod: JSON, for holder: String, sandbox: SandboxConfig, spare: String? = nil,
        previousReference: @Sendable () async -> String? = { nil }, recordEvent: RecordEvent
    ) async throws(ImageError) -> Image {
        let name = container["image"]?.string ?? ""
        guard ImageName.isValid(name) else {
            let message =
                "Failed to apply default image tag \"\(name)\": couldn't parse image name \"\(name)\": "
                + "invalid reference format"
            recordEvent(Self.warning, "InspectFailed", message)
            throw ImageError(reason: "InvalidImageName", message: message)
        }
        try await protect(name, for: holder)
        let policy = container["imagePullPolicy"]?.string ?? (ImageName.isLatest(name) ? "Always" : "IfNotPresent")
        var present: Image?
        if policy != "Always" { present = try await inspect(name, recordEvent) }
        if policy == "IfNotPresent", present == nil, let spare {
            try await protect(spare, for: holder)
            present = try await inspect(spare, recordEvent)
        }
        if let present, await isAllowed(present, name, pod, previousReference) {
            recordEvent(
                Self.normal, "Pulled",
                "Container image \"\(name)\" already present on machine and can be accessed by the pod")
            recordUse(present.id)
            return present
        }
        if policy == "Never" {
            let message = "Container image \"\(name)\" is not present with pull policy of Never"
            recordEvent(Self.warning, "ErrImageNeverPull", message)
            throw ImageError(reason: "ErrImageNeverPull", message: message)
        }
        return try await pull(name, pod, sandbox, recordEvent)
    }

    /// Protects the image from garbage collection, first waiting for a removal in progress to finish.
    private func protect(_ name: String, for holder: String) async throws(ImageError) {
        let reference = ImageName.reference(name)
        while !uses.withLock({ $0.protect(reference, for: holder) }) {
            do { try await Task.sleep(for: Self.removalPollInterval) } catch {
                throw ImageError(reason: "ErrImagePull", message: "pull cancelled", image: name)
            }
        }
    }

    /// Ends the protection of the images of `holder`, once its container has been created or its start has failed.
    package func release(_ holder: String) { uses.withLock { $0.release(holder) } }

    /// Returns the image if it is on the node, and nil otherwise.
    private func inspect(_ name: String, _ recordEvent: RecordEvent) async throws(ImageError) -> Image? {
        do throws(RuntimeError) {
            return try await runtime.image(name)
        } catch {
            let message = "Failed to inspect image \"\(name)\": \(error.rpcDescription)"
            recordEvent(Self.warning, "InspectFailed", message)
            throw ImageError(reason: "ImageInspectError", message: message)
        }
    }

    // MARK: pulls

    private func pull(
        _ name: String, _ pod: JSON, _ sandbox: SandboxConfig, _ recordEvent: RecordEvent
    ) async throws(ImageError) -> Image {
        recordEvent(Self.normal, "Pulling", "Pulling image \"\(name)\"")
        let startedAt = Clock.steady()
        let outcome = await pulls.pull(name, await keyring(pod, name).logins(for: name), sandbox) { [self] pull in
            await pullAndRecord(name, pull)
        }
        guard let outcome else { throw ImageError(reason: "ErrImagePull", message: "pull cancelled", image: name) }
        let repository: String = ImageName.repository(ImageName.reference(name))
        switch outcome {
        case .failure(let error):
            pullLedger.withLock { [pulled = abilities.names(.repository)] in
                $0.recordFailure(
                    of: repository, error.message, pod: (pod.uid, pod.namespace), pulled: pulled, began: startedAt,
                    now: Clock.steady())
            }
            let (reason, message) = Self.describe(error, name)
            recordEvent(Self.warning, "Failed", "Failed to pull image \"\(name)\": \(error.rpcDescription)")
            recordEvent(Self.warning, "Failed", "Error: \(reason)")
            throw ImageError(reason: reason, message: message, image: name)
        case .success(let result):
            pullLedger.withLock { $0.recordSuccess(of: repository) }
            abilities.add(.repository, repository)
            guard let image = try await inspect(result.reference, recordEvent) else {
                throw ImageError(
                    reason: "ErrImagePull", message: "image \"\(name)\" is gone after its pull", image: name)
            }
            let totalTime = Self.formatDuration(Clock.steady() &- startedAt)
            recordEvent(
                Self.normal, "Pulled",
                "Successfully pulled image \"\(name)\" in \(Self.formatDuration(result.duration)) "
                    + "(\(totalTime) including waiting). Image size: \(image.sizeBytes) bytes."
            )
            recordUse(image.id)
            return image
        }
    }

    /// Runs a pull and records which pods may use the image. If the image cannot be inspected afterwards, the pull
    /// stays marked as in progress, and the next kubelet process completes the record.
    private func pullAndRecord(
        _ name: String, _ pull: @Sendable () async -> ImagePulls.Outcome
    ) async -> ImagePulls.Outcome {
        let imagesBefore = await presentImages()
        let marker = updateRecords(onFailure: "failed to record the start of a pull") { records throws(FileError) in
            try records.begin(name)
        }
        let (repository, number): (String, UInt64) = (ImageName.repository(name), .random(in: 1 ... .max))
        unrecorded.withLock { $0[repository, default: [:]][number] = imagesBefore }
        defer {
            unrecorded.withLock { pulls in
                pulls[repository]?[number] = nil
                if pulls[repository]?.isEmpty == true { pulls[repository] = nil }
            }
        }
        let outcome = await pull()
        if case .success(let result) = outcome {
            do throws(RuntimeError) {
                if let image = try await runtime.image(result.reference) {
                    if !imagesBefore.contains(image.id) { await syncImages() }
                    recordAccess(image.id, name, result.login, isNew: isUnrecorded(image.id, of: repository))
                }
            } catch {
                logger.warning(
                    "failed to inspect a pulled image; its record stays incomplete", metadata: ["error": "\(error)"])
                // The number 0 stays.
                unrecorded.withLock { if $0[repository]?[0] == nil { $0[repository]?[0] = imagesBefore } }
                return outcome
            }
        }
        if let marker {
            updateRecords(onFailure: "failed to record the end of a pull") { records throws(FileError) in
                try records.end(marker)
            }
        }
        return outcome
    }

    private func syncImages() async {
        do {
            for folder in try await runtime.imageFilesystems().map(\.mountpoint) {
                try await TimedFileOperation.run("sync", folder) { try ImageDisk.sync(folder) }
            }
        } catch {
            logger.warning("failed to sync a pulled image; a power cut may damage it", metadata: ["error": "\(error)"])
        }
    }

    /// Returns the IDs of all images on the node. If the runtime does not respond, every image counts as already
    /// present, so the pulled one is treated as preloaded and never garbage-collected.
    private func presentImages() async -> KnownImages {
        do throws(RuntimeError) { return .listed(Set(try await runtime.images().map(\.id))) } catch { return .unknown }
    }

    /// Whether the image may have come with a pull that has no record yet, and so must not count as preloaded.
    private func isUnrecorded(_ id: String, of repository: String) -> Bool {
        unrecorded.withLock { $0[repository]?.values.contains { !$0.contains(id) } ?? false }
    }

    private enum KnownImages {
        case listed(Set<String>)
        case unknown
        func contains(_ id: String) -> Bool { if case .listed(let ids) = self { ids.contains(id) } else { true } }
    }

    /// Converts a pull error to the reason and message for `state.waiting`.
    private static func describe(_ error: RuntimeError, _ name: String) -> (reason: String, message: String) {
        for (cause, explanation) in namedErrors where error.message.hasPrefix(cause) {
            return (
                cause, "image pull failed for \(name) because \(explanation)\(error.message.dropFirst(cause.count))"
            )
        }
        return ("ErrImagePull", error.rpcDescription)
    }

    private static func formatDuration(_ time: Nanoseconds) -> String {
        let millis = max(0, time / 1_000_000)
        guard millis >= 1000 else { return "\(millis)ms" }
        // Adding 1000 and dropping the first digit pads the fraction to three digits.
        let fraction = String(millis % 1000 + 1000).dropFirst()
        return "\(millis / 1000).\(fraction)s"
    }

    /// Collects the credentials for a pull: the pod's pull secrets in order, the node's `config.json`, and the plugins.
    private func keyring(_ pod: JSON, _ image: String) async -> RegistryKeyring {
        var keyring = RegistryKeyring()
        for reference in pod["spec", "imagePullSecrets"]?.elements ?? [] {
            guard let name = reference["name"]?.string else { continue }
            do throws(StatusError) {
                if let secret = try await objects.object(ObjectName(.secret, pod.namespace, name)) {
                    keyring.add(
                        secret: secret.bytes, of: PullSecret(namespace: pod.namespace, name: name, uid: secret.uid))
                }
            } catch {
                // Treat it like a missing Secret. The pull will show whether it was needed.
                logger.info("failed to read a pull secret", metadata: ["secret": "\(name)", "error": "\(error)"])
            }
        }
        if let path = nodeConfiguration, Files.exists(path) {
            do throws(FileError) {
                keyring.add(configuration: try Files.read(path, limit: Self.nodeConfigurationBytesMax))
            } catch {
                logger.warning("failed to read the node's registry credentials", metadata: ["error": "\(error)"])
            }
        }
        for credentials in await plugins.credentials(for: image) { keyring.add(credentials) }
        return keyring
    }
}

// MARK: images on the node

extension ImageSource {
    /// Changes the records. On failure it logs `message` with the error, and returns nil.
    @discardableResult
    private func updateRecords<Value: Sendable>(
        onFailure message: String, _ change: (inout PulledImages) throws(FileError) -> Value
    ) -> Value? {
        pulled.withLock { records in
            do throws(FileError) { return try change(&records) } catch {
                logger.warning("\(message)", metadata: ["error": "\(error)"])
                return nil
            }
        }
    }

    /// Whether a pod may use an image that is on the node. Preloaded images are open to all pods; those pulled with a
    /// pod's credentials are not. A restarting container may reuse its image, even while the registry or the masters
    /// are unreachable.
    private func isAllowed(
        _ image: Image, _ name: String, _ pod: JSON, _ previousReference: @Sendable () async -> String?
    ) async -> Bool {
        let repository = ImageName.repository(name)
        // Asked first, because a pull writes its record before it stops being pending.
        let isPending: Bool = isUnrecorded(image.id, of: repository)
        // Nil for a preloaded image, which has no record.
        let access: ImageAccess?
        do throws(FileError) {
            access = try pulled.withLock { records throws(FileError) in try records.access(image.id) }
        } catch {
            logger.warning(
                "failed to read an image's access record; pods must pull the image again",
                metadata: ["image": "\(name)", "error": "\(error)"])
            // An empty record admits no pod.
            access = ImageAccess()
        }
        guard let access else { return !isPending }
        if access.isOpen(repository) { return true }
        if let previous = await previousReference(), ([image.id] + image.digests).contains(previous) { return true }
        return access.admits(repository, await keyring(pod, name).logins(for: name))
    }

    /// Records that `login` grants access to the image. A preloaded image gets no record, so it stays open to all pods.
    private func recordAccess(_ id: String, _ name: String, _ login: RegistryLogin?, isNew: Bool) {
        updateRecords(onFailure: "failed to record who may use a pulled image") { records throws(FileError) in
            let existing = try records.access(id)
            guard existing != nil || isNew else { return }
            var access = existing ?? ImageAccess()
            access.allow(ImageName.repository(name), login)
            if access != existing { try records.add(id, access) }
        }
    }

    /// Adopts pulls that a restart of the kubelet interrupted. Their images are open only to pods that can pull them.
    package func restore() async {
        do {
            for (marker, name) in try pulled.withLock({ records throws(FileError) in try records.interrupted() }) {
                let image = try await runtime.image(name)
                try pulled.withLock { records throws(FileError) in
                    if let image, try records.access(image.id) == nil { try records.add(image.id, ImageAccess()) }
                    try records.end(marker)
                }
            }
        } catch {
            logger.warning("failed to complete the records of interrupted pulls", metadata: ["error": "\(error)"])
        }
    }

    /// Whether this kubelet pulled the image. Only such images may be garbage-collected.
    package func wasPulledHere(_ id: String) -> Bool { pulled.withLock { $0.contains(id) } }

    func recordUse(_ id: String) {
        updateRecords(onFailure: "failed to record the use of an image") { records throws(FileError) in
            try records.recordUse(id)
        }
    }

    /// In seconds since 1970; infinite if it is unknown.
    func lastUse(_ id: String) -> Double { pulled.withLock { $0.lastUse(id) } ?? .infinity }

    /// Sorts images by their last use, the oldest first. Those whose last use is unknown come last.
    func sortedByLastUse(_ images: [Image]) -> [Image] {
        images.map { (image: $0, use: lastUse($0.id)) }.sorted { $0.use < $1.use }.map(\.image)
    }

    /// Scans for removable images. `body` gets a function that removes one, unless a container has started to need it.
    package func collect(
        _ body: (_ remove: (Image) async throws(RuntimeError) -> Bool) async throws(RuntimeError) -> Void
    ) async throws(RuntimeError) {
        let scan = uses.withLock { $0.beginScan() }
        defer { uses.withLock { $0.endScan(scan) } }
        try await body { image throws(RuntimeError) in try await self.remove(image, unusedInScan: scan) }
    }

    /// Removes the image and returns true, unless a starting container has needed it since `scan` began.
    private func remove(_ image: Image, unusedInScan scan: UInt64) async throws(RuntimeError) -> Bool {
        let names = (image.tags + image.digests).map(ImageName.reference)
        guard uses.withLock({ $0.beginRemoval(names, unusedInScan: scan) }) else { return false }
        defer { uses.withLock { $0.endRemoval(names) } }
        try await runtime.removeImage(image.id)
        updateRecords(onFailure: "failed to delete the record of a removed image") { records throws(FileError) in
            try records.remove(image.id)
        }
        logger.notice("removed an unused image", metadata: ["image": "\(image.tags.first ?? image.id)"])
        return true
    }
}
