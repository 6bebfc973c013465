// How one of the package's services reboots its machine. The master has no right to, so it leaves a file in its runtime
// directory, for which `tern-reboot-order.path` waits.
import API
import Glibc
import Operations
import Program
import System

package enum RebootSwitch {
    /// Debian's packages make this file when only a reboot completes their update.
    private static let requestFile: String = "/run/reboot-required"

    /// The ID of this run of the machine, without dashes. The master's unit passes it on: in a container, the unit's own
    /// `/proc` would show that of the host.
    package static func bootID() throws -> String {
        try (environmentVariable("TERN_BOOT") ?? Files.text("/proc/sys/kernel/random/boot_id")).filter(\.isHexDigit)
    }

    private static var orderFile: String? { getenv("RUNTIME_DIRECTORY").map { "\(String(cString: $0))/reboot" } }

    /// nil unless this process can reboot the machine.
    static func facts(as role: ServiceFlags.Role) throws -> JSON? {
        guard MachineControl.isSupervised, role == .worker || orderFile != nil else { return .none }
        return ["boot": .string(try bootID()), "isRequired": .bool(Files.exists(requestFile))]
    }

    /// The reboot begins two seconds later, so that the answer to the order leaves first.
    static func press(as role: ServiceFlags.Role) throws {
        guard try facts(as: role) != .none else { throw Status.badRequest("it does not run as the package's service") }
        if role == .master, let orderFile { return try Files.write("", to: orderFile) }
        try Subprocess.run([
            "systemd-run", "--collect", "--property=ExecStartPre=/bin/sleep 2", "--no-block", "systemctl", "reboot"
        ])
    }
}
