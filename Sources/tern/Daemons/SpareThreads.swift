// Lets a server go on while its machine or its cgroup has no process IDs left.
import CSpareThreads
import Glibc
import Program

enum SpareThreads {
    static func keep() throws(CommandFailure) {
        let code: Int32 = tern_keep_spare_threads()
        guard code != 0 else { return }
        throw CommandFailure(
            "cannot start a thread: \(String(cString: strerror(code))). End other processes, or raise their limit")
    }
}
