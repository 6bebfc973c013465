// How the worker's own containerd gives a container its root file system. The kernel refuses to keep an overlay's
// changes on some file systems, such as overlayfs itself. There, each container gets a copy of its image instead.
// A worker whose containers can use overlay mounts must never change to copies, and one with copies keeps them.
import Glibc
import Logging
import NodeHost
import System

package enum Snapshotter: String, Sendable {
    case overlayfs
    /// Copies, which take time and space.
    case native

    private static func containerdRoot(_ dataDirectory: String) -> String { "\(dataDirectory)/containerd/root" }

    /// Within containerd's root, so that a new root gets a new trial.
    private static func record(_ dataDirectory: String) -> String { containerdRoot(dataDirectory) + "/tern-native" }

    /// The snapshotter that the worker with this data directory has chosen.
    package init(chosenIn dataDirectory: String) {
        self = Files.exists(Self.record(dataDirectory)) ? .native : .overlayfs
    }

    /// Tries an overlay mount in containerd's root, unless an earlier trial has failed. An error that may pass, such as
    /// a full disk, decides nothing.
    package static func choose(in dataDirectory: String, _ logger: Logger) -> Snapshotter {
        let root = containerdRoot(dataDirectory)
        do throws(FileError) {
            if Snapshotter(chosenIn: dataDirectory) == .overlayfs {
                try Files.makeDirectory(Files.parent(of: root))
                try Files.makeDirectory(root, mode: 0o711)
                if try carriesOverlay("\(root)/tern-trial") { return .overlayfs }
                try Files.write("", to: record(dataDirectory), isDurable: true)
            }
        } catch {
            logger.warning("cannot try an overlay mount for containerd", metadata: ["error": "\(error)"])
            return Snapshotter(chosenIn: dataDirectory)
        }
        logger.warning("each container gets a copy of its image, because \(root) cannot carry overlay mounts")
        return .native
    }

    /// The mount is read-only, because the end of a writable one would sync the whole disk.
    private static func carriesOverlay(_ folder: String) throws(FileError) -> Bool {
        let target = "\(folder)/mount"
        for name in ["lower", "upper", "work", "mount"] { try Files.makeDirectory("\(folder)/\(name)") }
        // A worker may have been killed during its trial.
        try Files.unmount(target)
        let options = "lowerdir=\(folder)/lower,upperdir=\(folder)/upper,workdir=\(folder)/work"
        let code = mount("overlay", target, "overlay", UInt(MS_RDONLY), options) == 0 ? 0 : errno
        try Files.unmount(target)
        try Files.removeTree(folder)
        guard code == 0 || code == EINVAL else { throw FileError("mount overlay", target, code) }
        return code == 0
    }

    /// The flags of `ctr images import` that unpack an image for this snapshotter.
    package var importFlags: [String] { self == .overlayfs ? [] : ["--snapshotter", rawValue] }

    /// Tables for containerd's configuration. From version 2 on, it unpacks imports only for the snapshotters named here.
    var transferSettings: String {
        guard self == .native else { return "" }
        return """
            [plugins."io.containerd.transfer.v1.local"]
              unpack_config = [{ platform = "linux/\(ImageArchive.architecture)", snapshotter = "native" }]

            """
    }
}
