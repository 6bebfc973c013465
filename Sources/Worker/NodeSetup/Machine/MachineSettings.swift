// The machine-wide sysctls that pods rely on, as the kubelet and kube-proxy set them. A limit that an administrator has
// set higher is kept. A worker in a container or in the development cluster changes nothing.
import Glibc
import Logging
import System

package struct MachineSettings: Sendable {
    package enum Rule: Sendable {
        /// Change settings that are insufficient.
        case set
        /// Change nothing, and refuse to start if a setting is insufficient (`--protect-kernel-defaults`).
        case require
    }

    /// A sysctl, the value to set, and a test for whether its current value is already acceptable.
    private struct DesiredSetting {
        var name: String
        var value: Int
        var isAcceptable: @Sendable (Int) -> Bool
    }

    /// The size of the conntrack table: this many entries per CPU, but at least `connectionsMin`.
    private static let connectionsPerCPU = 32_768
    private static let connectionsMin = 131_072
    /// The kernel's fixed identifier for the initial PID namespace.
    private static let initialPIDNamespace = "pid:[4026531836]"

    private let folder: String
    private let processors: Int

    /// `folder` differs from the kernel's only in tests.
    package init(folder: String = "/proc/sys", processors: Int = sysconf(Int32(_SC_NPROCESSORS_ONLN))) {
        (self.folder, self.processors) = (folder, processors)
    }

    private var desiredSettings: [DesiredSetting] {
        let connections = max(Self.connectionsMin, Self.connectionsPerCPU * processors)
        return [
            // Allow overcommitting memory: Redis and others fork to write their backups.
            DesiredSetting(name: "vm/overcommit_memory", value: 1) { $0 == 1 },
            // Running out of memory kills a process, not the machine.
            DesiredSetting(name: "vm/panic_on_oom", value: 0) { $0 == 0 },
            // Reboot after a kernel panic, while the pods restart elsewhere. A negative value reboots at once.
            DesiredSetting(name: "kernel/panic", value: 10) { $0 != 0 },
            DesiredSetting(name: "kernel/panic_on_oops", value: 1) { $0 == 1 },
            // Raise the keyring quotas, because each container gets its own session key.
            DesiredSetting(name: "kernel/keys/root_maxkeys", value: 1_000_000) { $0 >= 1_000_000 },
            DesiredSetting(name: "kernel/keys/root_maxbytes", value: 25_000_000) { $0 >= 25_000_000 },
            DesiredSetting(name: "net/netfilter/nf_conntrack_max", value: connections) { $0 >= connections }
        ]
    }

    /// Applies the settings according to `rule`. Only `require` throws; with `set`, failures are just logged.
    package func apply(_ rule: Rule, _ logger: Logger) throws(WorkerError) {
        var unmet: [String] = []
        for desired in desiredSettings {
            let setting = KernelSetting(desired.name, in: folder)
            // Skip settings that this kernel does not have.
            guard let value = setting.value, !desired.isAcceptable(value) else { continue }
            let assignment = "\(desired.name.replacing("/", with: "."))=\(desired.value)"
            guard rule == .set else {
                unmet.append(assignment)
                continue
            }
            do throws(FileError) {
                try setting.set(desired.value)
                logger.info("kernel setting: \(assignment), before \(value)")
            } catch { logger.warning("kernel setting: cannot set \(assignment): \(error)") }
        }
        guard unmet.isEmpty else {
            throw WorkerError(
                "--protect-kernel-defaults: the kernel's settings are not as pods need them. Run: sysctl -w "
                    + unmet.joined(separator: " "))
        }
    }

    /// The settings that have become insufficient since `apply`.
    package func differences(_ rule: Rule) -> [SettingDifference] {
        desiredSettings.filter { KernelSetting($0.name, in: folder).value.map($0.isAcceptable) == false }.map {
            SettingDifference(name: $0.name, wanted: $0.value, folder: folder, isReserved: rule == .require)
        }
    }

    /// Whether the worker may change machine-wide settings: it runs in the host's PID and network namespaces.
    package static var isInHostNamespaces: Bool {
        guard let network = Files.readLink("/proc/self/ns/net") else { return false }
        return Files.readLink("/proc/self/ns/pid") == initialPIDNamespace && Files.readLink("/proc/1/ns/net") == network
    }
}
