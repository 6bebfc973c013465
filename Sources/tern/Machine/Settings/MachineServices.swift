// The services of this machine: their settings below /etc/tern, their data below /var/lib/tern, and systemd where it
// runs.
import Glibc
import LocalHosts
import NetPKI
import Operations
import Program
import System

package struct MachineServices {
    package static let defaultDataDirectory = "/var/lib/tern"
    package static let defaultSettingsDirectory = "/etc/tern"
    private static let startTimeoutSeconds = 120
    package var givenDataDir: String?
    package let configDir: String
    /// Whether the operator has named one of the directories, and so chosen this machine.
    package let isNamed: Bool

    package init(dataDir: String? = nil, configDir: String? = nil) {
        (givenDataDir, self.configDir) = (dataDir, configDir ?? Self.defaultSettingsDirectory)
        isNamed = dataDir != nil || configDir != nil
    }

    package var dataDir: String {
        if let givenDataDir { return givenDataDir }
        do {
            if let directory = try settings(.master)?["--data-dir"] { return directory }
            if let directory = try settings(.worker)?["--data-dir"], directory.hasSuffix("/worker") {
                return Files.parent(of: directory)
            }
        } catch { printError("warning: \(error); the data directory is taken to be \(Self.defaultDataDirectory)") }
        return Self.defaultDataDirectory
    }

    /// The systemd environment file that holds the service's flags.
    package func settingsFile(_ role: ServiceFlags.Role) -> String { "\(configDir)/\(role.rawValue).env" }
    package static func unit(_ role: ServiceFlags.Role) -> String { "tern-\(role.rawValue)" }
    /// The command that starts the service on a machine without systemd.
    package func manualStartCommand(_ role: ServiceFlags.Role) -> String {
        let name = "TERN_\(role.rawValue.uppercased())"
        return "sh -ac '. \(settingsFile(role)); exec tern \(role.rawValue) $\(name)_FLAGS $\(name)_OPTIONS'"
    }

    /// The flags of this machine's service with that role; nil if there is no such service.
    package func settings(_ role: ServiceFlags.Role) throws -> ServiceFlags? {
        guard Files.exists(settingsFile(role)) else { return nil }
        guard let settings = ServiceFlags(role, file: try SavedText.read(settingsFile(role))) else {
            throw CommandFailure("\(settingsFile(role)) has no line TERN_\(role.rawValue.uppercased())_FLAGS=\"...\"")
        }
        return settings
    }

    package func write(_ settings: ServiceFlags) throws {
        try Files.makeDirectory(configDir, mode: 0o755)
        try Files.write(try settings.text(), to: settingsFile(settings.role), mode: 0o644, isDurable: true)
    }

    package static var hasSystemd: Bool { Files.exists("/run/systemd/system") }

    /// Enables the service and (re)starts it, without waiting until it is ready. `units` are enabled and started too.
    /// Returns false if systemd or the unit is missing, so that the operator must start the service.
    package func restart(_ role: ServiceFlags.Role, alsoStarting units: [String] = []) throws -> Bool {
        try start(role, units, stopsFirst: true)
    }

    /// Like `restart`, but leaves a service alone that is running or starting.
    package func startUnlessActive(_ role: ServiceFlags.Role, alsoStarting units: [String] = []) throws -> Bool {
        try start(role, units, stopsFirst: false)
    }

    private func start(_ role: ServiceFlags.Role, _ units: [String], stopsFirst: Bool) throws -> Bool {
        guard Self.hasSystemd else { return false }
        let unit = Self.unit(role)
        guard try Subprocess.attempt(["systemctl", "cat", unit]).status == 0 else {
            printError("systemd has no unit \(unit): install the package, or 'systemctl link' the unit of make install")
            return false
        }
        if try state(role) != "active", let settings = try settings(role), let holder = try PortHolder.first(settings) {
            throw CommandFailure("\(holder.trouble), which \(unit) needs. Free it, then repeat this: \(holder.remedy)")
        }
        try Subprocess.run(["systemctl", "enable", "--quiet", unit] + units)
        // Stops the old process first, so that callers that wait for readiness do not get its answers.
        if stopsFirst { try Subprocess.run(["systemctl", "stop", unit]) }
        try Subprocess.run(["systemctl", "start", "--no-block", unit] + units)
        return true
    }

    /// The service's state in systemd: `active`, `activating`, `inactive`, `failed` and so on.
    package func state(_ role: ServiceFlags.Role) throws -> String {
        try Subprocess.attempt(["systemctl", "is-active", Self.unit(role)]).output.filter { !$0.isWhitespace }
    }

    /// Waits until a started service reports that it is ready, and throws if it exits instead. systemd keeps restarting
    /// it either way.
    package func requireStarted(_ role: ServiceFlags.Role) throws {
        let unit = Self.unit(role)
        do throws(SubprocessError) {
            let result = try Subprocess.attempt(["systemctl", "start", unit], timeoutSeconds: Self.startTimeoutSeconds)
            guard result.status != 0 else { return }
        } catch {
            guard case .timedOut = error else { throw error }
            return printLine("\(unit) is still starting: see journalctl -u \(unit)")
        }
        throw CommandFailure("\(unit) does not start:\n\(logTail(role))")
    }

    /// The end of the service's log, and the command that shows all of it.
    package func logTail(_ role: ServiceFlags.Role) -> String {
        let unit = Self.unit(role), advice = "see journalctl -u \(unit)"
        do {
            let log = try Subprocess.run(["journalctl", "-u", unit, "-n", "3", "-o", "cat", "--no-pager"])
            return log.split(whereSeparator: \.isNewline).map { "  \($0)\n" }.joined() + advice
        } catch { return advice }
    }

    /// Renames a directory to `<path>.before-<reason>-<number>` and returns the new path; nil if there is no such
    /// directory.
    package static func moveAside(_ path: String, _ reason: String) throws -> String? {
        guard Files.exists(path) else { return nil }
        for number in 1..<1000 {
            let newPath = "\(path).before-\(reason)-\(number)"
            if Files.exists(newPath) { continue }
            guard rename(path, newPath) == 0 else { throw FileError("rename", path) }
            return newPath
        }
        throw CommandFailure("\(path) was set aside too often: remove what is not needed")
    }

    /// Throws if a master holds the lock of this machine's store. Also stops a master service that is in a restart
    /// loop, because it could start while the data is only half replaced.
    package func requireStoppedMaster() throws {
        let store = "\(dataDir)/store"
        let lock = open("\(store)/lock", O_RDWR | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        guard lock < 0 || flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure("a master runs on \(store): stop it first (systemctl stop tern-master)")
        }
        guard Self.hasSystemd, configDir == Self.defaultSettingsDirectory,
            try settings(.master)?["--data-dir"] == dataDir, try ["active", "activating"].contains(state(.master))
        else { return }
        try Subprocess.run(["systemctl", "stop", Self.unit(.master)])
    }
}

extension MachineServices {
    /// An interrupted removal would later erase whatever is set up now.
    package func requireNoDeparture() throws {
        guard let departure = try Departure(in: configDir) else { return }
        let retreat: String = "\nNothing is erased yet. To keep the data, delete \(Departure.file(in: configDir))"
        throw CommandFailure(
            "this machine is being removed. Complete that first: tern remove \(departure.name)"
                + (departure.servers.isEmpty ? "" : retreat))
    }
}
