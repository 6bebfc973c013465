// A client of systemd-logind. logind announces a shutdown, and delays it, up to its configured maximum, for programs
// that hold an inhibitor lock. The calls block, so use a thread that may block.
import Glibc
import System

/// An inhibitor lock, which delays a shutdown until this object is released or the process exits.
package final class InhibitorLock: Sendable {
    private let file: Int32
    init(file: Int32) { self.file = file }
    deinit { close(file) }
}

package struct Logind: Sendable {
    private static let service = "org.freedesktop.login1"
    private static let path = "/org/freedesktop/login1"
    private static let interface = "org.freedesktop.login1.Manager"
    private static let pollMilliseconds: Int32 = 500
    /// How often to check whether logind has reloaded its settings, and the pause between checks.
    private static let reloadChecks = 30
    private static let reloadCheckMicroseconds: UInt32 = 100_000

    /// The socket of the system's message bus.
    package var bus: String
    /// The directory for drop-in files with logind's settings.
    package var settings: String

    package init(
        bus: String = "/run/dbus/system_bus_socket", settings: String = "/etc/systemd/logind.conf.d"
    ) {
        (self.bus, self.settings) = (bus, settings)
    }

    private func maxDelayMicroseconds(_ connection: BusConnection) throws -> UInt64 {
        let reply = try connection.call(
            Self.service, Self.path, "org.freedesktop.DBus.Properties", "Get",
            [.string(Self.interface), .string("InhibitDelayMaxUSec")])
        guard case .variant(.long(let microseconds))? = reply.first else {
            throw BusError("InhibitDelayMaxUSec is not a number")
        }
        return microseconds
    }

    /// Asks logind to allow a delay of `seconds`, and returns the seconds that it allows, up to these.
    package func allowDelay(seconds: Int64) throws -> Int64 {
        let connection = try BusConnection(bus)
        func granted() throws -> Int64 { min(seconds, Int64(try maxDelayMicroseconds(connection) / 1_000_000)) }
        // The last drop-in by name wins, and that of unattended-upgrades begins with "u".
        let path = settings + "/zz-tern.conf"
        let text = "# Written by the Tern worker for --shutdown-grace-period.\n[Login]\nInhibitDelayMaxSec=\(seconds)\n"
        guard try granted() < seconds else { return seconds }
        try Files.makeDirectory(settings)
        if try !Files.exists(path) || Files.text(path) != text { try Files.write(text, to: path) }
        // SIGHUP makes logind reload its settings.
        _ = try connection.call(
            "org.freedesktop.systemd1", "/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager", "KillUnit",
            [.string("systemd-logind.service"), .string("all"), .int(SIGHUP)])
        for _ in 0..<Self.reloadChecks where try granted() < seconds { usleep(Self.reloadCheckMicroseconds) }
        return try granted()
    }

    /// Whether a program forbids a shutdown now, as APT does while it installs packages.
    package func isShutdownBlocked() throws -> Bool {
        let reply = try BusConnection(bus).call(
            Self.service, Self.path, "org.freedesktop.DBus.Properties", "Get",
            [.string(Self.interface), .string("BlockInhibited")])
        guard case .variant(.string(let kinds))? = reply.first else { throw BusError("BlockInhibited is not a text") }
        return kinds.split(separator: ":").contains("shutdown")
    }

    /// Takes an inhibitor lock.
    package func delayShutdown() throws -> InhibitorLock {
        let connection = try BusConnection(bus)
        _ = try connection.call(
            Self.service, Self.path, Self.interface, "Inhibit",
            [
                .string("shutdown"), .string("kubelet"), .string("Kubelet needs time to handle node shutdown"),
                .string("delay")
            ])
        guard let file = connection.takeFile() else { throw BusError("Inhibit: the reply has no file descriptor") }
        return InhibitorLock(file: file)
    }

    /// Whether logind itself sent the signal. This must be checked, because any local user can send such a signal.
    private func isFromLogind(_ signal: BusMessage, _ connection: BusConnection) throws -> Bool {
        let owner = try connection.callBus("GetNameOwner", .string(Self.service))
        return owner.first?.text != nil && owner.first?.text == signal.fields[.sender]?.text
    }

    package enum ShutdownEvent: Sendable { case watching, shutdown, cancellation }

    /// Watches for shutdowns until `shouldStop` returns true. Calls `onEvent` when watching has started, when a
    /// shutdown begins, and when one is cancelled.
    package func watch(shouldStop: () -> Bool, _ onEvent: (ShutdownEvent) -> Void) throws {
        let connection = try BusConnection(bus)
        _ = try connection.callBus(
            "AddMatch",
            .string("type='signal',interface='\(Self.interface)',member='PrepareForShutdown',path='\(Self.path)'"))
        onEvent(.watching)
        while !shouldStop() {
            guard let signal = try connection.signal(milliseconds: Self.pollMilliseconds),
                signal.fields[.member] == .string("PrepareForShutdown"),
                case .bool(let isStarting)? = try signal.arguments().first, try isFromLogind(signal, connection)
            else { continue }
            onEvent(isStarting ? .shutdown : .cancellation)
        }
    }
}
