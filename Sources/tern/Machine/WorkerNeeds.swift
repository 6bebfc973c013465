// Programs that a worker needs on its machine, and the packages that contain them.
import Glibc
import Operations
import Worker

enum WorkerNeeds {
    private struct Need {
        var subject: String
        var isThere: Bool
        var source: String
    }

    private static let runtime: [(program: String, source: String)] = [
        ("containerd", "containerd"), ("ctr", "containerd"), ("runc", "runc")
    ]
    private static let programs: [(program: String, source: String)] = [
        ("ip", "iproute2"), ("nsenter", "util-linux"), ("unshare", "util-linux"), ("conntrack", "conntrack")
    ]

    private static func needs(hasOtherRuntime: Bool) -> [Need] {
        var needs: [Need] = []
        for (program, source) in (hasOtherRuntime ? [] : runtime) + programs {
            needs.append(Need(subject: program, isThere: Subprocess.find(program) != nil, source: source))
        }
        let hasTables = dlopen("libnftables.so.1", RTLD_NOW) != nil
        needs.append(Need(subject: "libnftables", isThere: hasTables, source: "libnftables1"))
        // Does not check the CNI plugins of an external runtime, which may keep them anywhere.
        let hasPlugins = hasOtherRuntime || NetworkPlugins().areThere
        needs.append(Need(subject: "CNI plugins", isThere: hasPlugins, source: "containernetworking-plugins"))
        return needs
    }

    /// The Debian packages that must still be installed, without duplicates. With `hasOtherRuntime`, the worker uses an
    /// external container runtime and needs no containerd of its own.
    static func missingPackages(hasOtherRuntime: Bool = false) -> [String] {
        var missing: [String] = []
        for need in needs(hasOtherRuntime: hasOtherRuntime) where !need.isThere && !missing.contains(need.source) {
            missing.append(need.source)
        }
        return missing
    }

    static func findings(hasOtherRuntime: Bool) throws -> [Finding] {
        var found: [Finding] = []
        for need in needs(hasOtherRuntime: hasOtherRuntime) {
            found.append(
                need.isThere
                    ? Finding(need.subject)
                    : Finding(need.subject, "missing", remedy: "apt-get install \(need.source)"))
        }
        let filesystems = Files.exists("/proc/filesystems") ? try Files.text("/proc/filesystems") : ""
        found.append(
            filesystems.contains("overlay")
                ? Finding("overlay file system")
                : Finding("overlay file system", "missing", remedy: "modprobe overlay"))
        let hasCgroups = Files.exists("/sys/fs/cgroup/cgroup.controllers") || Files.exists("/sys/fs/cgroup/memory")
        found.append(
            hasCgroups
                ? Finding("cgroups") : Finding("cgroups", "missing", remedy: "mount -t cgroup2 none /sys/fs/cgroup"))
        return found
    }
}
