// The trial of offsite settings. A master's service runs `tern offsite try` in its sandbox. An operator's shell has
// other rights and variables, so `tern offsite enable` asks the services through the store, and waits for their answers.
import API
import Operations
import Polling
import Program
import System

extension OffsiteBackups {
    private static let stepSecondsMax: Int = 60
    /// A master that has not begun its trial by then is down.
    private static let beginSecondsMax: Int = 15
    private static let trialSecondsMax: Int = 600

    /// Throws unless the service of each master that answers could make a backup with these settings.
    func requireTrials(_ settings: OffsiteSettings) async throws {
        let request = OffsiteRequest(id: String(UInt64.random(in: 0 ... .max), radix: 16), settings)
        try await store.write(OffsiteRequest.key, request.tree)
        let tally: OffsiteAnswer.Tally = try await awaitAnswers(to: request)
        try await store.removeAll(below: OffsiteRequest.prefix)
        guard tally.failures.isEmpty else {
            throw CommandFailure(
                (["the service of a master could not make this backup:"] + tally.failures).joined(separator: "\n  ")
                    + "\nOn that master, 'journalctl -u tern-master' has the program's own message."
                    + "\nThe service writes only below its data directory. For a mounted folder, run "
                    + "'systemctl edit tern-master', add ReadWritePaths=FOLDER under [Service], and restart it.")
        }
        guard tally.trying.isEmpty else {
            throw CommandFailure(
                "the probe on \(tally.trying.joined(separator: ", ")) has not ended within \(Self.trialSecondsMax) s. "
                    + "A backup may be running there: see journalctl -u tern-master")
        }
        guard tally.passed.isEmpty || !tally.silent.isEmpty else { return }
        let names: String = tally.passed.isEmpty ? "any master" : tally.silent.joined(separator: ", ")
        printError("warning: the settings were not tried on \(names): it is down")
    }

    private func awaitAnswers(to request: OffsiteRequest) async throws -> OffsiteAnswer.Tally {
        let start = ContinuousClock.now
        var tally = OffsiteAnswer.Tally([], to: request)
        _ = try await Wait(seconds: Self.trialSecondsMax).showing("every master has tried the settings").until {
            let values: [JSON] = try await store.readAll(below: OffsiteRequest.prefix)
            guard values.contains(where: { OffsiteRequest($0) == request }) else {
                throw CommandFailure("another 'tern offsite' has changed the settings meanwhile: repeat this one")
            }
            tally = OffsiteAnswer.Tally(values.compactMap { OffsiteAnswer($0) }, to: request)
            let isComplete =
                (tally.silent.isEmpty && !tally.passed.isEmpty) || .now - start >= .seconds(Self.beginSecondsMax)
            return !tally.failures.isEmpty || (isComplete && tally.trying.isEmpty)
        }
        return tally
    }

    /// Sends a small file the way of a backup. `name` is this master's.
    package func trySettings(_ settings: OffsiteSettings, as name: String) async throws {
        try await withWorkFolder(settings, try lockScratch()) { try send(with: settings, in: $0, as: name) }
    }

    private func send(with settings: OffsiteSettings, in folder: String, as name: String) throws {
        if settings.coversVolumes { try VolumeRepository.requireProgram() }
        var remote: OffsiteRemote = try OffsiteRemote(
            configuration: "\(folder)/rclone.conf", scratch: folder, secondsMax: Self.stepSecondsMax)
        // The master logs the trial's standard output, and publishes its standard error.
        remote.programs.log = { printLine($0) }
        let path: String = OffsiteRemote.path("trial-of-\(name)\(OffsiteName.suffix)", in: settings.remote)
        try Files.write(name, to: "\(folder)/text")
        try Subprocess.run(["tar", "-C", folder, "-czf", "\(folder)/trial", "text"])
        try remote.store("\(folder)/trial", as: path, recipients: settings.recipients) { returned in
            guard try Files.read(returned) == Files.read("\(folder)/trial") else {
                throw CommandFailure("\(path) came back with other data")
            }
        }
        _ = try remote.names(in: settings.remote)
        try remote.delete(path)
    }
}
