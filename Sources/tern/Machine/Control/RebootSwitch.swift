// Lets one of the package's services reboot its machine or switch it off. The master has no right to, so it leaves a file
// in its runtime directory, for which `tern-reboot-order.path` or `tern-poweroff-order.path` waits.
import API
import Glibc
import NetPKI
import Operations
import Program
import System

package enum RebootSwitch {
    /// The ID of this run of the machine, without dashes. The master's unit passes it on: in a container, the unit's own
    /// `/proc` would show that of the host.
    package static func bootID() throws -> String {
        try (environmentVariable("TERN_BOOT") ?? Files.text("/proc/sys/kernel/random/boot_id")).filter(\.isHexDigit)
    }

    private static var orderFolder: String? { environmentVariable("RUNTIME_DIRECTORY") }

    /// nil unless this process can reboot the machine.
    static func facts(as role: ServiceFlags.Role) throws -> JSON? {
        guard MachineControl.isSupervised, role == .worker || orderFolder != nil else { return .none }
        return [
            "boot": .string(try bootID()), "isRequired": .bool(try RebootNeed().exists()), "powersOff": true,
            "order": try RebootOrder.last()?.tree ?? [:]
        ]
    }

    static func press(_ action: RebootOrder.Action, as role: ServiceFlags.Role, program: String) throws {
        guard try facts(as: role) != .none else { throw Status.badRequest("it does not run as the package's service") }
        if role == .master, let orderFolder { return try Files.write("", to: "\(orderFolder)/\(action.rawValue)") }
        try Subprocess.run(
            ["systemd-run", "--collect", "--no-block", program, "reboot-order"] + (action == .powerOff ? ["--off"] : [])
        )
    }
}
