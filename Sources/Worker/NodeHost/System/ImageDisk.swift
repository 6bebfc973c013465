// Makes unpacked images durable. containerd syncs its record of a layer, but not the layer's files. After a power cut
// it would take empty files for the image, and never unpack it again.
import CLinux
import Glibc
import System

package enum ImageDisk {
    /// Syncs the file system of the folder that holds the runtime's images. It blocks.
    package static func sync(_ folder: String) throws(FileError) {
        let descriptor: Int32 = open(folder, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", folder) }
        defer { close(descriptor) }
        guard tern_sync_file_system(descriptor) == 0 else { throw FileError("sync", folder) }
    }
}
