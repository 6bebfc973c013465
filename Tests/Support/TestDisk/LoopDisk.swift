// A small ext4 file system in a file, whose power can be cut: writes that were not synced are lost, as on a real disk.
// Needs root and loop devices. It must never stay mounted after a test.
import Glibc
import System
import TestSupport

package final class LoopDisk {
    private static let bytes: off_t = 192 << 20
    package let path: String
    private let image: String

    /// The file system's image is in `folder`; it is mounted at `path`, or else beside the image.
    package init(_ folder: String, at path: String? = nil) throws {
        self.path = path ?? "\(folder)/disk"
        image = "\(folder)/disk.img"
        try Files.makeDirectory(self.path)
        let file = open(image, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0, ftruncate(file, Self.bytes) == 0 else { throw FileError("truncate", image) }
        close(file)
        try Subprocess.run(["mkfs.ext4", "-q", image])
        try mount()
    }

    private func mount() throws { try Subprocess.run(["mount", "-o", "loop", image, path]) }

    /// From now on no write reaches the disk, not even the journal's.
    package func cutPower() throws {
        let directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(directory) }
        var withoutFlush: UInt32 = 2
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH
        guard directory >= 0, ioctl(directory, 0x8004_587d, &withoutFlush) == 0 else {
            throw FileError("cut the power of", path)
        }
    }

    package func unmount() throws { try Subprocess.run(["umount", path]) }

    /// Mounts the file system again after a cut.
    package func restorePower() throws {
        for mount in try Files.mountPoints(below: path).reversed() { try Files.unmount(mount) }
        try unmount()
        // A copy: a mount namespace that another test has made meanwhile keeps the old file system, which has no power,
        // and `mount` would reuse its loop device for the same file.
        try Subprocess.run(["cp", "--sparse=always", image, image + ".copy"])
        try Subprocess.run(["mv", image + ".copy", image])
        try mount()
    }

    /// Cuts the power, returns what `read` finds after it, and takes the file system away.
    package func afterPowerCut<Value>(_ read: () throws -> Value) throws -> Value {
        try cutPower()
        try restorePower()
        let found = Result { try read() }
        try unmount()
        return try found.get()
    }

    package static var isPossible: Bool {
        Abilities.canMakeHosts && Files.exists("/dev/loop-control") && Subprocess.find("mkfs.ext4") != nil
    }
}
