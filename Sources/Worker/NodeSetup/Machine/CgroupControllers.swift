// Finds out whether the kernel offers the cgroup controllers that pods need. A mounted cgroup file system does not say
// so: Raspberry Pi OS boots without the memory controller, and no container with a memory limit can start there.
import System

package struct CgroupControllers: Sendable {
    private static let needed = ["cpu", "memory", "pids"]

    /// The controllers that pods need and do not get.
    package let missing: [String]
    private let isMounted: Bool

    package init(mount: String = "/sys/fs/cgroup") throws(FileError) {
        let list = mount + "/cgroup.controllers"
        let isVersion2 = Files.exists(list)
        let offered: [String] =
            isVersion2
            ? try Files.text(list).split(whereSeparator: \.isWhitespace).map(String.init)
            : Self.needed.filter { Files.exists("\(mount)/\($0)/cgroup.procs") }
        missing = Self.needed.filter { !offered.contains($0) }
        isMounted = isVersion2 || !offered.isEmpty
    }

    /// What pods lack, and how to get it; nil if they lack nothing.
    package var lack: (trouble: String, remedy: String)? {
        guard isMounted else { return ("missing", "mount -t cgroup2 none /sys/fs/cgroup") }
        guard !missing.isEmpty else { return nil }
        let trouble = "pods need the controller " + missing.joined(separator: " and the controller ")
        guard missing.contains("memory") else {
            return (trouble, "boot a kernel that has it, without cgroup_disable; in a container, delegate it")
        }
        return (
            trouble,
            "add cgroup_enable=memory to the kernel's command line (on Raspberry Pi OS in /boot/firmware/cmdline.txt) "
                + "and reboot; in a container, delegate the controller"
        )
    }
}
