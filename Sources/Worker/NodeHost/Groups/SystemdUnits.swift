// Starts, changes and stops systemd units over D-Bus. Each call blocks until systemd's job has finished or timed out,
// so use a thread that may block.
import Pods
import System

package struct SystemdUnits: Sendable {
    private static let service = "org.freedesktop.systemd1"
    private static let path = "/org/freedesktop/systemd1"
    private static let manager = "org.freedesktop.systemd1.Manager"
    private static let jobSecondsMax: Int64 = 30

    /// The socket of the system's message bus.
    package var bus: String
    /// systemd's private socket, which is used on machines without a message bus.
    package var privateSocket: String

    package init(bus: String = "/run/dbus/system_bus_socket", privateSocket: String = "/run/systemd/private") {
        (self.bus, self.privateSocket) = (bus, privateSocket)
    }

    /// Whether systemd runs this machine.
    package static var isRunning: Bool { Files.isRealDirectory("/run/systemd/system") }

    /// Starts a transient unit. If the unit already exists, only the properties in `changes` are updated.
    func start(_ unit: String, _ properties: [UnitProperty], changes: [UnitProperty]) throws {
        do {
            // The arguments are the job mode, the properties and an empty list of auxiliary units.
            try runJob(
                "StartTransientUnit", unit,
                [
                    .string("replace"), Self.argument(properties),
                    .array(.structure([.string, Self.propertiesType]), [])
                ])
        } catch let error as BusError where error.name == "org.freedesktop.systemd1.UnitExists" {
            try set(unit, changes)
            // Start the unit too, because it may have stopped in the meantime.
            try runJob("StartUnit", unit, [.string("replace")])
        }
    }

    /// Changes a unit's properties. The change lasts until the next reboot.
    func set(_ unit: String, _ properties: [UnitProperty]) throws {
        guard !properties.isEmpty else { return }
        // `true` is the argument `runtime`: the change is not saved on disk.
        _ = try call(connect().connection, "SetUnitProperties", unit, [.bool(true), Self.argument(properties)])
    }

    /// Stops a unit and all its processes. A missing unit is not an error.
    package func stop(_ unit: String) throws {
        do {
            try runJob("StopUnit", unit, [.string("replace")])
            _ = try call(connect().connection, "ResetFailedUnit", unit)
        } catch let error as BusError where error.name == "org.freedesktop.systemd1.NoSuchUnit" {
            return
        }
    }

    private static let propertiesType = BusType.array(.structure([.string, .variant]))

    private static func argument(_ properties: [UnitProperty]) -> BusValue {
        .array(.structure([.string, .variant]), properties.map(\.argument))
    }

    // MARK: the bus

    private func connect() throws -> (connection: BusConnection, isBus: Bool) {
        let isBus = Files.exists(bus) || !Files.exists(privateSocket)
        return (try BusConnection(isBus ? bus : privateSocket, isBus: isBus), isBus)
    }

    private func call(
        _ connection: BusConnection, _ member: String, _ unit: String, _ arguments: [BusValue] = []
    ) throws -> [BusValue] {
        try connection.call(Self.service, Self.path, Self.manager, member, [.string(unit)] + arguments)
    }

    /// Calls a method that starts a systemd job, and waits until the job has finished.
    private func runJob(_ member: String, _ unit: String, _ arguments: [BusValue]) throws {
        let (connection, isBus) = try connect()
        if isBus {
            // Subscribe to `JobRemoved` first. Matching on the sender ensures that the signal comes from systemd.
            _ = try connection.callBus(
                "AddMatch",
                .string(
                    "type='signal',sender='\(Self.service)',interface='\(Self.manager)',member='JobRemoved',"
                        + "path='\(Self.path)',arg2='\(unit)'"))
        }
        guard case .path(let job)? = try call(connection, member, unit, arguments).first else {
            throw BusError("\(member) \(unit): systemd returned no job")
        }
        let deadline = Clock.steady() &+ .seconds(Self.jobSecondsMax)
        while let milliseconds = Self.milliseconds(until: deadline) {
            guard let signal = try connection.signal(milliseconds: milliseconds),
                signal.fields[.member] == .string("JobRemoved")
            else { continue }
            // The signal's arguments are the job's ID, path, unit and result.
            let values = try signal.arguments()
            guard values.count > 3, values[1] == .path(job) else { continue }
            let result = values[3].text
            guard result == "done" else {
                throw BusError("\(member) \(unit): the job ended with \"\(result ?? "")\"")
            }
            return
        }
        throw BusError("\(member) \(unit): the job did not finish within \(Self.jobSecondsMax) seconds")
    }

    private static func milliseconds(until deadline: Nanoseconds) -> Int32? {
        let remaining = (deadline &- Clock.steady()) / 1_000_000
        return remaining > 0 ? Int32(clamping: remaining) : nil
    }
}
