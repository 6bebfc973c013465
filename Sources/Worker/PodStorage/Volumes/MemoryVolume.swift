// The tmpfs behind a Secret, a token or an emptyDir of the medium `Memory`.
import Glibc
import System

package enum MemoryVolume {
    /// Mounts a tmpfs whose root has `mode` and `group` from the start. Its pages stay out of swap, which is a disk.
    package static func mount(
        at path: String, sizeBytes: Int64?, mode: mode_t? = nil, group: gid_t? = nil
    ) throws(FileError) {
        var options: [String] = sizeBytes.map { ["size=\($0)"] } ?? []
        if let mode { options.append("mode=" + String(mode, radix: 8)) }
        if let group { options.append("gid=\(group)") }
        let failure = { (options: [String]) -> Int32? in
            Glibc.mount("tmpfs", path, "tmpfs", 0, options.joined(separator: ",")) == 0 ? nil : errno
        }
        var code: Int32? = failure(options + ["noswap"])
        // Linux refuses `noswap` before version 6.4, and in a user namespace.
        if code == EINVAL { code = failure(options) }
        if let code { throw FileError("mount tmpfs", path, code) }
    }
}
