// Detects the kernel features that containers can use here. Missing features must be disabled in containerd's
// configuration, or every container would fail to start.
import System

package struct HostCapabilities: Sendable, Equatable {
    /// Whether the worker may lower the OOM scores of processes (CAP_SYS_RESOURCE).
    var canLowerOOMScores = false
    var hasAppArmor = false
    var hasSELinux = false

    /// The position of CAP_SYS_RESOURCE in the kernel's capability mask.
    private static let sysResourceBit: UInt64 = 24

    package static func read() -> HostCapabilities {
        var capabilities = HostCapabilities()
        capabilities.canLowerOOMScores = hasSysResourceCapability(text("/proc/self/status"))
        capabilities.hasAppArmor = text("/sys/module/apparmor/parameters/enabled").hasPrefix("Y")
        capabilities.hasSELinux = Files.exists("/sys/fs/selinux/enforce")
        return capabilities
    }

    /// Whether the line `CapEff:` of a process's status includes `CAP_SYS_RESOURCE`.
    package static func hasSysResourceCapability(_ status: String) -> Bool {
        let line = status.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        let mask = line?.split(whereSeparator: { $0 == ":" || $0 == "\t" || $0 == " " }).last.flatMap {
            UInt64($0, radix: 16)
        }
        return (((mask ?? 0) >> sysResourceBit) & 1) == 1
    }

    /// The content of a kernel file; empty if it cannot be read.
    private static func text(_ path: String) -> String {
        do throws(FileError) { return try Files.text(path) } catch { return "" }
    }
}
