// Deletes the directories of released local volumes. The controller lists their names in an annotation of the Node
// (`LocalStorage`), and a name is removed from it once its directory is gone. A directory stays while a container on
// this node may use it, even if the API no longer has that pod. Only directories of Tern's provisioner are touched.
import API
import Logging
import NodeHost
import System

package final class LocalVolumeCleaner: Sendable {
    private let configuration: KubeletConfiguration
    private let client: any ObjectClient
    private let logger: Logger
    private let usage: LocalVolumeUsage
    private static let retryDelay = Duration.seconds(5)
    /// The time limit for deleting a volume, which takes long for a large one.
    private static let removalSecondsMax: Int64 = 24 * 3600

    package init(_ configuration: KubeletConfiguration, client: any ObjectClient, logger: Logger) {
        self.configuration = configuration
        self.client = client
        self.logger = logger
        usage = LocalVolumeUsage(rootDirectory: configuration.rootDirectory)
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
        // Earlier releases created the directory with a wider mode. A symbolic link is left alone, because its target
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
            for name in names where await !remove(name) { remaining.append(name) }
            guard remaining.count < names.count else { return false }
            let annotationValue: JSON = remaining.isEmpty ? .null : .string(remaining.joined(separator: ","))
            let patch: JSON = [
                "metadata": [
                    "resourceVersion": .string(node.resourceVersion),
                    "annotations": [LocalStorage.removalList: annotationValue]
                ]
            ]
            _ = try await client.patch(
                .nodes, namespace: nil, name: configuration.nodeName, subresource: nil, type: .merge, patch)
            return remaining.isEmpty
        } catch {
            logger.debug("failed to read or update the list of volumes to remove", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Deletes a volume's directory. Returns true if its name can leave the list, which an invalid name can too.
    private func remove(_ name: String) async -> Bool {
        do {
            let path = try Self.path(name, below: configuration.rootDirectory)
            let users = try usage.users(of: name)
            guard users.isEmpty else {
                logger.debug(
                    "not removing a volume that pods still use", metadata: ["volume": "\(name)", "pods": "\(users)"])
                return false
            }
            try await TimedFileOperation.run("rm", path, seconds: Self.removalSecondsMax) { try Files.removeTree(path) }
            logger.info("volume removed", metadata: ["volume": "\(name)"])
            return true
        } catch let error as VolumeError {
            logger.warning("failed to remove a volume", metadata: ["error": "\(error.message)"])
            return true
        } catch {
            logger.warning("failed to remove a volume", metadata: ["volume": "\(name)", "error": "\(error)"])
            return false
        }
    }
}
