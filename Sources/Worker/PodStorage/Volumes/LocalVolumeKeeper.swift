// Deletes the directories of released local volumes. The controller lists their names in an annotation of the Node
// (`LocalStorage`), and a name is removed from it once its directory is gone. A directory stays while a container on
// this node may use it, even if the API no longer has that pod. Only directories of Tern's provisioner are touched.
import API
import Logging
import NodeHost
import System

package final class LocalVolumeKeeper: Sendable {
    private let configuration: KubeletConfiguration
    private let client: any ObjectClient
    private let logger: Logger
    private let uses: LocalVolumeUses
    private static let retryAfter = Duration.seconds(5)
    /// The time limit for deleting a volume, which takes long for a large one.
    private static let removalSecondsMax: Int64 = 24 * 3600

    package init(_ configuration: KubeletConfiguration, client: any ObjectClient, logger: Logger) {
        self.configuration = configuration
        self.client = client
        self.logger = logger
        uses = LocalVolumeUses(rootDirectory: configuration.rootDirectory)
    }

    /// Returns the directory of a provisioned volume. Throws for a name that is unsafe or not the provisioner's.
    package static func path(_ name: String, below root: String) throws(VolumeError) -> String {
        guard name.hasPrefix("pvc-"), AtomicWriter.isSafe(name), !name.contains("/") else {
            throw VolumeError("volume \(name) has no directory of ours")
        }
        return "\(root)/\(LocalStorage.folder)/\(name)"
    }

    /// Restricts the parent directory of all volumes to root, because the volumes themselves are world-writable.
    /// Returns the error if that fails, as it can on a network file system.
    @discardableResult
    static func closeFolder(below root: String) -> FileError? {
        let folder = "\(root)/\(LocalStorage.folder)"
        // Earlier releases created the directory with a wider mode. A symbolic link is left alone, because its target
        // belongs to the administrator.
        if let found = Files.linkStatus(folder), found.isDirectory, found.permissions != 0o700 {
            do throws(FileError) { try Files.changeMode(folder, 0o700) } catch { return error }
        }
        return nil
    }

    /// Runs until the task is cancelled.
    package func run() async {
        if let error = Self.closeFolder(below: configuration.rootDirectory) {
            logger.warning("volumes are open to the machine's users", metadata: ["error": "\(error)"])
        }
        let scope = InformerScope(.nodes, fieldSelector: "metadata.name=\(configuration.nodeName)")
        let (asked, continuation) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        let own = Informer(client, scope) { LocalStorage.removals($0) }
        own.onChange { change in
            switch change {
            case .added(_, let names), .updated(_, _, let names): if !names.isEmpty { continuation.yield() }
            case .deleted: break
            }
        }
        own.start()
        for await _ in asked {
            if await removeAll() { continue }
            do { try await Task.sleep(for: Self.retryAfter) } catch { break }
            continuation.yield()
        }
        own.stop()
    }

    /// Removes the volumes that the Node lists for removal. Returns false if any remain.
    private func removeAll() async -> Bool {
        do {
            let node = try await client.get(.nodes, namespace: nil, name: configuration.nodeName)
            let names = LocalStorage.removals(node)
            if names.isEmpty { return true }
            var rest: [String] = []
            for name in names where await !remove(name) { rest.append(name) }
            guard rest.count < names.count else { return false }
            let left: JSON = rest.isEmpty ? .null : .string(rest.joined(separator: ","))
            let patch: JSON = [
                "metadata": [
                    "resourceVersion": .string(node.resourceVersion), "annotations": [LocalStorage.removalList: left]
                ]
            ]
            _ = try await client.patch(
                .nodes, namespace: nil, name: configuration.nodeName, subresource: nil, type: .merge, patch)
            return rest.isEmpty
        } catch {
            logger.debug("volumes to remove are not known", metadata: ["error": "\(error)"])
            return false
        }
    }

    private func remove(_ name: String) async -> Bool {
        do {
            let path = try Self.path(name, below: configuration.rootDirectory)
            let users = try uses.users(of: name)
            guard users.isEmpty else {
                logger.debug("a volume waits for its pods", metadata: ["volume": "\(name)", "pods": "\(users)"])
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
