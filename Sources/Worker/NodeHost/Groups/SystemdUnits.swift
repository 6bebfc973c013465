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
    /// systemd's own socket, which serves on machines without a message bus.
    package var ownSocket: String

    package init(bus: String = "/run/dbus/system_bus_socket", ownSocket: String = "/run/systemd/private") {
        (self.bus, self.ownSocket) = (bus, ownSocket)
    }

    /// Whether systemd runs this machine.
    package static var isRunning: Bool { Files.isRealDirectory("/run/systemd/system") }

    /// Starts a unit that has no file. One that is there already gets the properties in `changes`.
    func start(_ unit: String, _ properties: [UnitProperty], changes: [UnitProperty]) throws {
        do {
            try run(
                "StartTransientUnit", unit,
                [
                    .string("replace"), Self.argument(properties),
                    .array(.structure([.string, Self.propertiesType]), [])
                ])
        } catch let error as BusError where error.name == "org.freedesktop.systemd1.UnitExists" {
            try set(unit, changes)
            // It may have ended meanwhile.
            try run("StartUnit", unit, [.string("replace")])
        }
    }

    /// Changes properties until the next start of the machine.
    func set(_ unit: String, _ properties: [UnitProperty]) throws {
        guard !properties.isEmpty else { return }
        _ = try call(connect().connection, "SetUnitProperties", unit, [.bool(true), Self.argument(properties)])
    }

    /// Ends a unit with everything in it. One that is not there has ended.
    package func stop(_ unit: String) throws {
        do {
            try run("StopUnit", unit, [.string("replace")])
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
        let isBus = Files.exists(bus) || !Files.exists(ownSocket)
        return (try BusConnection(isBus ? bus : ownSocket, isBus: isBus), isBus)
    }

    private func call(
        _ connection: BusConnection, _ member: String, _ unit: String, _ arguments: [BusValue] = []
    ) throws -> [BusValue] {
        try connection.call(Self.service, Self.path, Self.manager, member, [.string(unit)] + arguments)
    }

    /// Makes a call that begins a job, and waits until the job has ended.
    private func run(_ member: String, _ unit: String, _ arguments: [BusValue]) throws {
        let (connection, isBus) = try connect()
        if isBus {
            // The bus guarantees that the signal comes from systemd.
            _ = try connection.callBus(
                "AddMatch",
                .string(
                    "type='signal',sender='\(Self.service)',interface='\(Self.manager)',member='JobRemoved',"
                        + "path='\(Self.path)',arg2='\(unit)'"))
        }
        guard case .path(let job)? = try call(connection, member, unit, arguments).first else {
            throw BusError("\(member) \(unit): systemd names no job")
        }
        let end = Clock.steady() &+ .seconds(Self.jobSecondsMax)
        while let milliseconds = Self.milliseconds(until: end) {
            guard let signal = try connection.signal(milliseconds: milliseconds),
                signal.fields[.member] == .string("JobRemoved")
            else { continue }
            // Number, path, unit and result of the job.
            let facts = try signal.arguments()
            guard facts.count > 3, facts[1] == .path(job) else { continue }
            guard facts[3].text == "done" else {
                throw BusError("\(member) \(unit): the job ended with \"\(facts[3].text ?? "")\"")
            }
            return
        }
        throw BusError("\(member) \(unit): systemd did not do it within \(Self.jobSecondsMax) seconds")
    }

    private static func milliseconds(until end: Nanoseconds) -> Int32? {
        let rest = (end &- Clock.steady()) / 1_000_000
        return rest > 0 ? Int32(clamping: rest) : nil
    }
}
