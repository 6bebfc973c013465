// Detects the kernel features that containers can use here. Missing features must be disabled in containerd's
// configuration, or every container would fail to start.

package struct HostAbilities: Sendable, Equatable {
    /// Whether the worker may lower the OOM scores of processes (CAP_SYS_RESOURCE).
    var mayLowerScores = false
    var hasAppArmor = false
    var hasSELinux = false

    private static let resourceCapability: UInt64 = 24

    static func read() -> HostAbilities {
        var abilities = HostAbilities()
        abilities.mayLowerScores = maySetResources(text("/proc/self/status"))
        abilities.hasAppArmor = text("/sys/module/apparmor/parameters/enabled").hasPrefix("Y")
        abilities.hasSELinux = Files.exists("/sys/fs/selinux/enforce")
        return abilities
    }

    /// Whether the line `CapEff:` of a process's status includes `CAP_SYS_RESOURCE`.
    package static func maySetResources(_ status: String) -> Bool {
        let line = status.split(separator: "\n").first { $0.hasPrefix("CapEff:") }
        let mask = line?.split(whereSeparator: { $0 == ":" || $0 == "\t" || $0 == " " }).last.flatMap {
            UInt64($0, radix: 16)
        }
        return (mask ?? 0) >> resourceCapability & 1 == 1
    }

    /// The content of a kernel file; empty if it cannot be read.
    private static func text(_ path: String) -> String {
        do throws(FileError) { return try Files.text(path) } catch { return "" }
    }
}
