// Prepares the root of a cgroup v2 namespace, for a worker that runs in a container. The kernel delegates controllers
// to child cgroups only while the parent has no processes, so the container's processes must move out of it first. It
// never moves processes in the machine's real root cgroup, which systemd owns.
import Glibc
import System

extension Cgroups {
    /// Moves the processes in the root cgroup into a child, so that pods can get controllers. Returns the errors.
    package func evacuateRootCgroup() -> [FileError] {
        // Only the root of a container's cgroup namespace has `cgroup.type`; the real root and cgroup v1 do not.
        guard Files.exists(mount + "/cgroup.type") else { return [] }
        do throws(FileError) {
            try Files.makeDirectory(mount + "/host")
            // Repeat, because a process may fork while it is being moved.
            for _ in 0..<10 {
                // Processes of other pid namespaces show as 0 and cannot be moved from here.
                let pids = try Files.text(mount + "/cgroup.procs").split(separator: "\n").filter { $0 != "0" }
                if pids.isEmpty { return [] }
                for pid in pids { try move(String(pid), to: mount + "/host/cgroup.procs") }
            }
            throw FileError("empty", mount + "/cgroup.procs", EBUSY)
        } catch { return [error] }
    }

    /// Moves a process into a cgroup. It is not an error if the process has ended.
    private func move(_ pid: String, to path: String) throws(FileError) {
        do throws(FileError) { try Files.set(path, pid) } catch { guard error.code == ESRCH else { throw error } }
    }
}
