// Takes the directories of released local volumes out of use. The controller lists their names in an annotation of the
// Node (`LocalStorage`), and a name is removed from it once `LocalVolumeStore` keeps its directory or erases it. A
// directory stays while a container on this node may use it, even if the API no longer has that pod.
import API
import LocalVolumes
import Logging
import NodeHost
import Polling
import System

package final class LocalVolumeCleaner: Sendable {
    private let configuration: KubeletConfiguration
    private let client: any ObjectClient
    private let logger: Logger
    private let store: LocalVolumeStore
    private static let retryDelay = Duration.seconds(5)
    private static let sweepInterval: Duration = .seconds(10)

    package init(
        _ configuration: KubeletConfiguration, client: any ObjectClient, store: LocalVolumeStore? = nil, logger: Logger
    ) {
        self.configuration = configuration
        self.client = client
        self.logger = logger
        self.store = store ?? LocalVolumeStore(rootDirectory: configuration.rootDirectory)
    }

    /// Returns the directory of a provisioned volume. Throws for a name that is unsafe or not the provisioner's.
    package static func path(_ name: String, below root: String) throws(VolumeError) -> String {
        guard name.hasPrefix("pvc-"), AtomicWriter.isSafe(name), !name.contains(byte: "/") else {
            throw VolumeError("volume \(name) is not a volume of the built-in provisioner")
        }
        return "\(root)/\(LocalStorage.folder)/\(name)"
    }

    /// Restricts the parent directory of all volumes to root, because the volumes themselves are world-writable.
    /// Returns the error if that fails, as it can on a network file system.
    @discardableResult
    static func restrictParentDirectory(below root: String) -> FileError? {
        let folder = "\(root)/\(LocalStorage.folder)"
        // Builds before `41be169d` gave the directory a wider mode. A symbolic link is left alone, because its target
        // belongs to the administrator.
        if let status = Files.linkStatus(folder), status.isDirectory, status.permissions != 0o700 {
            do throws(FileError) { try Files.changeMode(folder, 0o700) } catch { return error }
        }
        return nil
    }

    /// Runs until the task is cancelled.
    package func run() async {
        if let error = Self.restrictParentDirectory(below: configuration.rootDirectory) {
            logger.warning(
                "failed to restrict access to the directory of local volumes", metadata: ["error": "\(error)"])
        }
        await withTaskGroup(of: Void.self) { tasks in
            tasks.addTask { await self.learnStartRevision() }
            tasks.addTask { await self.keepSweeping() }
            await followRemovals()
        }
    }

    private func learnStartRevision() async {
        let options: ListOptions = ListOptions(fieldSelector: "metadata.name=\(configuration.nodeName)")
        while true {
            do {
                store.startRevision = UInt64(try await client.list(.nodes, namespace: nil, options).resourceVersion)
                return
            } catch { logger.debug("failed to read the store's revision", metadata: ["error": "\(error)"]) }
            do { try await Task.sleep(for: .seconds(1)) } catch { return }
        }
    }

    private func keepSweeping() async {
        await Periodic(every: Self.sweepInterval).run {
            try await store.sweep(now: Timestamp.nowSeconds())
        } onNewFailure: {
            logger.warning("failed to erase kept volumes", metadata: ["error": "\($0)"])
        }
    }

    private func followRemovals() async {
        let scope = InformerScope(.nodes, fieldSelector: "metadata.name=\(configuration.nodeName)")
        let (triggers, continuation) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let nodeInformer = Informer(client, scope) { LocalStorage.removals($0) }
        nodeInformer.onChange { change in
            switch change {
            case .added(_, let names), .updated(_, _, let names): if !names.isEmpty { continuation.yield() }
            case .deleted: break
            }
        }
        nodeInformer.start()
        for await _ in triggers {
            // If volumes remain, trigger another attempt after a delay.
            if await removeAll() { continue }
            do { try await Task.sleep(for: Self.retryDelay) } catch { break }
            continuation.yield()
        }
        nodeInformer.stop()
    }

    /// Removes the volumes that the Node lists for removal. Returns false if any remain.
    private func removeAll() async -> Bool {
        do {
            let node = try await client.get(.nodes, namespace: nil, name: configuration.nodeName)
            let names = LocalStorage.removals(node)
            if names.isEmpty { return true }
            var remaining: [String] = []
            let claims: [String: String] = KeptVolume.claims(toRemoveFrom: node)
            for name in names where await !remove(name, claim: claims[name]) { remaining.append(name) }
            guard remaining.count < names.count else { return false }
            let annotationValue: JSON = remaining.isEmpty ? .null : .string(remaining.joined(separator: ","))
            var patch: JSON = [
                "metadata": [
                    "resourceVersion": .string(node.resourceVersion),
                    "annotations": [LocalStorage.removalList: annotationValue]
                ]
            ]
            if remaining.isEmpty { patch["metadata", "annotations", KeptVolume.claimsAnnotation] = JSON?.some(.null) }
            _ = try await client.patch(
                .nodes, namespace: nil, name: configuration.nodeName, subresource: nil, type: .merge, patch)
            return remaining.isEmpty
        } catch {
            logger.debug("failed to read or update the list of volumes to remove", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Returns true if the volume's name can leave the list, which an invalid name can too.
    private func remove(_ name: String, claim: String?) async -> Bool {
        do {
            return try await store.release(name, claim: claim)
        } catch let error as VolumeError {
            logger.warning("failed to remove a volume", metadata: ["error": "\(error.message)"])
            return true
        } catch {
            logger.warning("failed to remove a volume", metadata: ["volume": "\(name)", "error": "\(error)"])
            return false
        }
    }
}
