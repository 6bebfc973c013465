// The flags of `tern config` with which this process has started. A process that tries new flags ends by its own timer
// unless a command confirms them, because flags can cut it off from every command.
import API
import Glibc
import Operations
import Program
import Synchronization

package struct RunningConfig: Sendable {
    private enum Stage { case kept, onTrial, expired }

    /// As long as systemd gives the services to stop.
    private static let stopSeconds: Int = 30
    private static let shared: Mutex<RunningConfig> = Mutex(RunningConfig())

    private var ownArguments: [String] = []
    private var version: ConfigFolder.Version?
    private var stage: Stage = .kept

    /// The service's own arguments, with those of a KubeletConfiguration.
    package static var ownArguments: [String] { shared.withLock { $0.ownArguments } }

    /// All arguments with which the service has started.
    package static var arguments: [String] {
        shared.withLock {
            MachineConfig.commandLine(added: $0.version?.arguments(beside: $0.ownArguments) ?? [], own: $0.ownArguments)
        }
    }

    /// Returns the arguments that this start of the service gets in addition to its own.
    package static func begin(_ role: ServiceFlags.Role, own: [String]) throws -> [String] {
        guard let directory = ServiceFlags(role, flags: own)["--data-dir"] else { return [] }
        let folder: ConfigFolder = ConfigFolder(dataDirectory: directory)
        var running: RunningConfig = RunningConfig(ownArguments: own)
        do {
            let trial: (version: ConfigFolder.Version, seconds: Int)? = try folder.takeTrial()
            running.version = try trial?.version ?? folder.current()
            running.stage = trial == nil ? .kept : .onTrial
            shared.withLock { $0 = running }
            if let trial { Task.detached { try await expire(after: trial.seconds) } }
        } catch {
            throw CommandFailure(
                "the flags of 'tern config' cannot be read: \(error). To start without them, delete \(folder.path)")
        }
        let added: [String] = running.version?.arguments(beside: own) ?? []
        if !added.isEmpty { printError("flags of 'tern config': \(added.joined(separator: " "))") }
        return added
    }

    package static func standing(towards wanted: MachineConfig) -> ConfigStanding {
        let running: RunningConfig = shared.withLock { $0 }
        let isEqual: Bool = (running.version?.config ?? MachineConfig()) == wanted
        return ConfigStanding(
            running.stage != .kept ? .onTrial : isEqual ? .current : .differs,
            overridden: wanted.overridden(by: running.ownArguments))
    }

    package static func keep(_ wanted: MachineConfig, in folder: ConfigFolder) throws {
        try shared.withLock { running in
            guard running.stage != .expired, let version = running.version, version.config == wanted else {
                throw Status.badRequest("its trial of these flags is over")
            }
            try folder.keep(version)
            running.stage = .kept
        }
    }

    private static func expire(after seconds: Int) async throws {
        try await Task.sleep(for: .seconds(seconds))
        let stage: Stage = shared.withLock { running in
            if running.stage == .onTrial { running.stage = .expired }
            return running.stage
        }
        guard stage == .expired else { return }
        printError("'tern config' has not confirmed the new flags within \(seconds) s, so the former ones come back")
        kill(getpid(), SIGTERM)
        try await Task.sleep(for: .seconds(stopSeconds))
        _exit(1)
    }
}
