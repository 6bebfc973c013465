// Implements image volumes for runtimes that cannot mount an image themselves (containerd before 2.1). The image is
// mounted under the pod's directory and passed to containers like any other volume. Its snapshot in the runtime is
// named after the pod and the volume, so that a restarted kubelet can find and remove it.
import API
import CLinux
import CRI
import Glibc
import NodeHost
import Synchronization
import System

package struct ImageMounts: Sendable {
    private let runtime: any ContainerRuntime
    private let podsDirectory: String
    /// Serializes mounts, so that containers of a pod that start together share one.
    private static let mountLock = Mutex(())

    package init(runtime: any ContainerRuntime, rootDirectory: String) {
        self.runtime = runtime
        podsDirectory = rootDirectory + "/pods"
    }

    private func directory(_ uid: String) -> String { "\(podsDirectory)/\(uid)/volumes/kubernetes.io~image" }
    private static func snapshotKey(_ uid: String, _ volume: String) -> String { "tern-volume/\(uid)/\(volume)" }

    /// Mounts the image and returns the path of its files. `image` is the image's ID, `volume` the name of the pod's
    /// volume, and `uid` the pod's UID.
    package func mount(_ image: String, volume: String, uid: String) async throws -> String {
        guard AtomicWriter.isSafe(volume), !volume.contains(byte: "/") else {
            throw VolumeError("invalid volume name \(volume)")
        }
        let path = "\(directory(uid))/\(volume)"
        // `viewImage` creates a read-only snapshot of the image, which the runtime keeps under `key` until
        // `removeView`.
        let snapshotMounts = try await runtime.viewImage(image, key: Self.snapshotKey(uid, volume))
        guard snapshotMounts.count == 1, let snapshot = snapshotMounts.first else {
            throw VolumeError("image \(image) consists of \(snapshotMounts.count) file systems")
        }
        try await TimedFileOperation.run("mount", path) {
            try Self.mountLock.withLock { _ throws(FileError) in
                try Files.makeDirectory(path)
                if try !Files.mountPoints(below: directory(uid)).contains(path) {
                    try ImageFiles(snapshot).mount(at: path)
                }
            }
        }
        return path
    }

    /// Unmounts the pod's image volumes and removes their snapshots from the runtime.
    package func release(uid: String) async throws {
        let directory = directory(uid)
        guard AtomicWriter.isSafe(uid), Files.isDirectory(directory) else { return }
        for volume in try Files.list(directory) {
            try Files.unmount("\(directory)/\(volume)")
            do throws(RuntimeError) { try await runtime.removeView(Self.snapshotKey(uid, volume)) } catch {
                guard error.isNotFound else { throw error }
            }
            try Files.removeTree("\(directory)/\(volume)")
        }
    }
}

/// The mount arguments for an image's snapshot. Layer paths are made relative to a common directory, because mount
/// options are limited to one memory page and an image may have many layers.
package struct ImageFiles: Sendable, Equatable {
    /// The file system type, such as `overlay`, or `bind` for a directory that is bind-mounted.
    package var type: String
    package var source: String
    /// The common parent directory of the layers. The paths in `options` are relative to it.
    package var base = "/"
    package var options: String
    private static let layersPrefix = "lowerdir="

    package init(_ snapshot: SnapshotMount) {
        (type, source) = (snapshot.type, snapshot.source)
        let keptOptions = snapshot.options.filter { !["ro", "rw", "bind", "rbind"].contains($0) }
        options = keptOptions.joined(separator: ",")
        guard let layersOption = keptOptions.first(where: { $0.hasPrefix(Self.layersPrefix) }) else { return }
        let paths = layersOption.dropFirst(Self.layersPrefix.count).split(separator: ":").map {
            $0.split(byte: "/")
        }
        guard var commonPrefix = paths.first?.dropLast(), !paths.isEmpty else { return }
        for path in paths {
            while !path.starts(with: commonPrefix) || path.count == commonPrefix.count {
                commonPrefix = commonPrefix.dropLast()
            }
        }
        base = "/" + commonPrefix.joined(separator: "/")
        let relativeLayers = paths.map { $0.dropFirst(commonPrefix.count).joined(separator: "/") }.joined(
            separator: ":")
        options = ([Self.layersPrefix + relativeLayers] + keptOptions.filter { $0 != layersOption }).joined(
            separator: ",")
    }

    /// Mounts the image read-only. Changes the calling thread's working directory.
    func mount(at path: String) throws(FileError) {
        // `tern_mount_from` changes to the directory in its first argument, and then calls mount(2) with the rest:
        // source, target, type, flags and options. A bind mount becomes read-only only by a remount.
        if type == "bind" {
            try Files.bindMount(source, at: path)
            guard tern_mount_from("/", "", path, "", UInt(MS_REMOUNT | MS_BIND | MS_RDONLY), "") == 0 else {
                throw FileError("mount read-only", path)
            }
            return
        }
        guard tern_mount_from(base, source, path, type, UInt(MS_RDONLY), options) == 0 else {
            throw FileError("mount \(type)", path)
        }
    }
}
