// Finds out whether this process can make the hosts of a development cluster. User 0 is not enough, because root in an
// ordinary container lacks the capabilities. It changes nothing. Before the build, scripts/namespaces.sh asks the same.
import Glibc
import System

package enum NamespaceProbe {
    /// The bit of CAP_NET_ADMIN, from capabilities(7).
    private static let networkAdministration: UInt64 = 1 << 12

    /// Why hosts cannot be made, as a clause; nil if they can.
    package static func obstacle() throws -> String? {
        guard geteuid() == 0 else { return "you are not root" }
        let status = try Files.text("/proc/self/status")
        let capabilities = status.firstMatch(of: #/CapEff:\s*(\w+)/#).flatMap { UInt64($0.1, radix: 16) } ?? 0
        guard capabilities & networkAdministration != 0 else { return "root lacks CAP_NET_ADMIN here" }
        guard Subprocess.find("unshare") != nil else { return "the program unshare is missing" }
        let trial = try Subprocess.attempt(["unshare", "--net", "--pid", "--fork", "--mount-proc", "true"])
        guard trial.status == 0 else { return "root may not make namespaces here" }
        let cgroups = ["/sys/fs/cgroup/cgroup.procs", "/sys/fs/cgroup/freezer/cgroup.procs"]
        return cgroups.contains { access($0, W_OK) == 0 } ? nil : "root may not make cgroups here"
    }
}
