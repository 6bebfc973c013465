// The services of this machine: their settings below /etc/tern, their data below /var/lib/tern, and systemd where it
// runs.
import ArgumentParser
import Glibc
import Operations
import Worker

struct MachineServices: ParsableArguments {
    static let usualDataDirectory = "/var/lib/tern"
    static let usualSettingsDirectory = "/etc/tern"
    private static let startSecondsMax = 120
    @Option(help: "The data directory.") var dataDir = MachineServices.usualDataDirectory
    @Option(help: "Where the settings of the services are kept.") var configDir = MachineServices.usualSettingsDirectory

    func file(_ role: ServiceFlags.Role) -> String { "\(configDir)/\(role.rawValue).env" }
    static func unit(_ role: ServiceFlags.Role) -> String { "tern-\(role.rawValue)" }
    /// The command that starts the service on a machine without systemd.
    func command(_ role: ServiceFlags.Role) -> String {
        let name = "TERN_\(role.rawValue.uppercased())"
        return "sh -ac '. \(file(role)); exec tern \(role.rawValue) $\(name)_FLAGS $\(name)_OPTIONS'"
    }

    func validate() throws {
        for (flag, path) in [("--data-dir", dataDir), ("--config-dir", configDir)] where !path.hasPrefix("/") {
            throw ValidationError("\(flag) must be an absolute path, not '\(path)'")
        }
    }

    /// The flags of this machine's service with that role; nil if there is no such service.
    func settings(_ role: ServiceFlags.Role) throws -> ServiceFlags? {
        guard Files.exists(file(role)) else { return nil }
        guard let settings = ServiceFlags(role, file: try Files.text(file(role))) else {
            throw CommandFailure("\(file(role)) has no line TERN_\(role.rawValue.uppercased())_FLAGS=\"...\"")
        }
        return settings
    }

    func write(_ settings: ServiceFlags) throws {
        try Files.makeDirectory(configDir, mode: 0o755)
        try Files.write(try settings.text(), to: file(settings.role), mode: 0o644, isDurable: true)
    }

    static var hasSystemd: Bool { Files.exists("/run/systemd/system") }

    /// Enables the service and (re)starts it, without waiting until it is ready. `units` are enabled and started too.
    /// Returns false if systemd or the unit is missing, so that the operator must start the service.
    func run(_ role: ServiceFlags.Role, besides units: [String] = []) throws -> Bool {
        try start(role, units, isAnew: true)
    }

    /// Like `run`, but does not restart a service that is running or starting.
    func runUnlessActive(_ role: ServiceFlags.Role, besides units: [String] = []) throws -> Bool {
        try start(role, units, isAnew: false)
    }

    private func start(_ role: ServiceFlags.Role, _ units: [String], isAnew: Bool) throws -> Bool {
        guard Self.hasSystemd else { return false }
        let unit = Self.unit(role)
        guard try Subprocess.attempt(["systemctl", "cat", unit]).status == 0 else {
            complain("systemd has no unit \(unit): install the package, or 'systemctl link' the unit of make install")
            return false
        }
        if try state(role) != "active", let settings = try settings(role), let holder = try PortHolder.first(settings) {
            throw CommandFailure("\(holder.trouble), which \(unit) needs. Free it, then repeat this: \(holder.remedy)")
        }
        try Subprocess.run(["systemctl", "enable", "--quiet", unit] + units)
        // Stops the old process first, so that callers that wait for readiness do not get its answers.
        if isAnew { try Subprocess.run(["systemctl", "stop", unit]) }
        try Subprocess.run(["systemctl", "start", "--no-block", unit] + units)
        return true
    }

    /// The service's state in systemd: `active`, `activating`, `inactive`, `failed` and so on.
    func state(_ role: ServiceFlags.Role) throws -> String {
        try Subprocess.attempt(["systemctl", "is-active", Self.unit(role)]).output.filter { !$0.isWhitespace }
    }

    /// Waits until a started service reports that it is ready, and throws if it exits instead. systemd keeps restarting
    /// it either way.
    func requireStarted(_ role: ServiceFlags.Role) throws {
        let unit = Self.unit(role)
        do throws(SubprocessError) {
            let answer = try Subprocess.attempt(["systemctl", "start", unit], timeoutSeconds: Self.startSecondsMax)
            guard answer.status != 0 else { return }
        } catch {
            guard case .timedOut = error else { throw error }
            return say("\(unit) is still starting: see journalctl -u \(unit)")
        }
        throw CommandFailure("\(unit) does not start:\n\(lastWords(role))")
    }

    /// The end of the service's log, and the command that shows all of it.
    func lastWords(_ role: ServiceFlags.Role) -> String {
        let unit = Self.unit(role), advice = "see journalctl -u \(unit)"
        do {
            let log = try Subprocess.run(["journalctl", "-u", unit, "-n", "3", "-o", "cat", "--no-pager"])
            return log.split(whereSeparator: \.isNewline).map { "  \($0)\n" }.joined() + advice
        } catch { return advice }
    }

    /// Renames a directory to `<path>.before-<why>-<number>` and returns the new path; nil if there is no such
    /// directory.
    static func setAside(_ path: String, _ why: String) throws -> String? {
        guard Files.exists(path) else { return nil }
        for number in 1..<1000 {
            let aside = "\(path).before-\(why)-\(number)"
            if Files.exists(aside) { continue }
            guard rename(path, aside) == 0 else { throw FileError("rename", path) }
            return aside
        }
        throw CommandFailure("\(path) was set aside too often: remove what is not needed")
    }

    /// Throws if a master holds the lock of this machine's store. Also stops a master service that is in a restart
    /// loop, because it could start while the data is only half replaced.
    func requireStoppedMaster() throws {
        let store = "\(dataDir)/store"
        let lock = open("\(store)/lock", O_RDWR | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        guard lock < 0 || flock(lock, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure("a master runs on \(store): stop it first (systemctl stop tern-master)")
        }
        guard Self.hasSystemd, configDir == Self.usualSettingsDirectory,
            try settings(.master)?["--data-dir"] == dataDir, try ["active", "activating"].contains(state(.master))
        else { return }
        try Subprocess.run(["systemctl", "stop", Self.unit(.master)])
    }
}
