// Programs that a worker needs on its machine, and the packages that contain them.
import Glibc
import NetPKI
import NodeSetup
import Operations
import Program
import System

package enum WorkerPrerequisites {
    private struct Prerequisite {
        var subject: String
        var isInstalled: Bool
        var debianPackage: String
    }

    private static let runtimePrograms: [(program: String, debianPackage: String)] = [
        ("containerd", "containerd"), ("ctr", "containerd"), ("runc", "runc")
    ]
    private static let systemPrograms: [(program: String, debianPackage: String)] = [
        ("ip", "iproute2"), ("nsenter", "util-linux"), ("unshare", "util-linux"), ("conntrack", "conntrack")
    ]

    private static func prerequisites(hasExternalRuntime: Bool) -> [Prerequisite] {
        var prerequisites: [Prerequisite] = []
        for (program, debianPackage) in (hasExternalRuntime ? [] : runtimePrograms) + systemPrograms {
            prerequisites.append(
                Prerequisite(
                    subject: program, isInstalled: Subprocess.find(program) != nil, debianPackage: debianPackage))
        }
        let hasNftables = dlopen("libnftables.so.1", RTLD_NOW) != nil
        prerequisites.append(
            Prerequisite(subject: "libnftables", isInstalled: hasNftables, debianPackage: "libnftables1"))
        // Does not check the CNI plugins of an external runtime, which may keep them anywhere.
        let hasPlugins = hasExternalRuntime || CNIPlugins().areInstalled
        prerequisites.append(
            Prerequisite(subject: "CNI plugins", isInstalled: hasPlugins, debianPackage: "containernetworking-plugins"))
        return prerequisites
    }

    /// Throws if pods could not run on this machine. With `hasExternalRuntime`, the worker uses an external container
    /// runtime and needs no containerd of its own.
    package static func require(hasExternalRuntime: Bool = false) throws {
        let missing = missingPackages(hasExternalRuntime: hasExternalRuntime)
        guard missing.isEmpty else {
            throw CommandFailure("a worker needs more programs: \(PackageAdvice.install(missing))")
        }
        if let lack = try CgroupControllers().lack { throw CommandFailure("cgroups: \(lack.trouble): \(lack.remedy)") }
    }

    /// Throws unless a worker can take `address`. A master may stand behind NAT, but the overlay needs the device
    /// that has the node's address. `flags` are the worker's, and may name another address.
    package static func requireOwn(_ address: String?, flags: [String]) throws {
        guard let address, !flags.contains(where: { $0.hasPrefix("--node-ip") }), try !MachineAddress.isLocal(address)
        else { return }
        throw CommandFailure(
            "this machine has no address \(address), and a worker cannot run behind NAT. Use the addresses of a "
                + "private network or a VPN, or make this machine a master without --worker")
    }

    /// The Debian packages that must still be installed, without duplicates.
    package static func missingPackages(hasExternalRuntime: Bool = false) -> [String] {
        var missing: [String] = []
        for prerequisite in prerequisites(hasExternalRuntime: hasExternalRuntime) {
            if prerequisite.isInstalled || missing.contains(prerequisite.debianPackage) { continue }
            missing.append(prerequisite.debianPackage)
        }
        return missing
    }

    package static func findings(hasExternalRuntime: Bool) throws -> [Finding] {
        var findings: [Finding] = []
        for prerequisite in prerequisites(hasExternalRuntime: hasExternalRuntime) {
            findings.append(
                prerequisite.isInstalled
                    ? Finding(prerequisite.subject)
                    : Finding(
                        missing: prerequisite.subject, remedy: PackageAdvice.install([prerequisite.debianPackage])))
        }
        let filesystems = Files.exists("/proc/filesystems") ? try Files.text("/proc/filesystems") : ""
        findings.append(
            filesystems.contains("overlay")
                ? Finding("overlay file system")
                : Finding(missing: "overlay file system", remedy: "modprobe overlay"))
        let lack = try CgroupControllers().lack
        findings.append(lack.map { Finding("cgroups", $0.trouble, remedy: $0.remedy) } ?? Finding("cgroups"))
        return findings
    }
}
