// Tries whether this master could make the offsite backup. Each trial is a child process, so it has the service's
// sandbox, programs and environment, as a scheduled backup has. A restored copy tries nothing while its backups pause,
// because the remote belongs to the original.
import API
import Health
import KVCore
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Operations
import Polling
import Synchronization
import System

package final class BackupTrials: Sendable {
    /// The pause between two looks at this master's own copy of the settings.
    private static let period: Duration = .seconds(2)
    /// A trial waits for a backup that runs on this machine. Each of its own steps has a short limit.
    private static let secondsMax: Int = 7 * 3600
    private static let failureCharactersMax: Int = 800

    private let command: [String]
    private let replica: Replica
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()
    private let plan: Mutex<OffsiteTrialPlan> = Mutex(OffsiteTrialPlan())
    private let isAnswering: Atomic<Bool> = Atomic(false)

    package init(command: [String], _ replica: Replica, _ logger: Logger) {
        (self.command, self.replica, self.logger) = (command, replica, logger)
    }

    private static var now: Duration { .nanoseconds(Clock.sinceBoot()) }

    /// Nil if this cluster makes no offsite backups.
    package var outcome: TrialOutcome? {
        settings.map { settings in plan.withLock { $0.outcome(for: settings, now: Self.now) } }
    }

    package func start() {
        task.begin { [self] in
            await Periodic(every: Self.period).run {
                tryIfDue()
                answerIfAsked()
            }
        }
    }

    package func stop() { task.end() }

    private var settings: OffsiteSettings? {
        stored(OffsiteSettings.key).map { OffsiteSettings($0) }.flatMap { isOwn($0) ? $0 : nil }
    }

    private func isOwn(_ settings: OffsiteSettings) -> Bool { settings.cluster == "\(replica.configuration.clusterID)" }

    /// A value that cannot be read is empty, and so belongs to no cluster and no request.
    private func stored(_ key: String) -> JSON? {
        do { return try replica.view().get(Key(key)).map { try JSON.parse(Array($0.value)) } } catch { return [:] }
    }

    private func tryIfDue() {
        guard let settings else { return }
        let subject = OffsiteTrialPlan.Subject(
            settings, hasPrograms: OffsiteTrialPlan.programs.allSatisfy { Subprocess.find($0) != nil })
        guard plan.withLock({ $0.begin(subject, now: Self.now) }) else { return }
        Task {
            let failure: String? = await self.failure(with: settings)
            if let failure { logger.warning("this master could not make the offsite backup: \(failure)") }
            plan.withLock { $0.end(subject, failure: failure, now: Self.now) }
        }
    }

    /// Tries the settings that `tern offsite enable` asks about.
    private func answerIfAsked() {
        guard let request = stored(OffsiteRequest.key).map({ OffsiteRequest($0) }), isOwn(request.settings) else {
            return
        }
        let own: OffsiteAnswer? = stored(OffsiteAnswer.key(of: replica.configuration.name)).flatMap {
            OffsiteAnswer($0)
        }
        if let own, own.id == request.id, own.trial.outcome != .unknown { return }
        Task {
            do throws(ProposeError) {
                // Also said while the trial of an abandoned request runs on, so that the command waits.
                if own?.id != request.id { try await answer(request, .unknown) }
                guard !isAnswering.exchange(true, ordering: .acquiringAndReleasing) else { return }
                defer { isAnswering.store(false, ordering: .releasing) }
                let failure: String? = await self.failure(with: request.settings)
                guard stored(OffsiteRequest.key).map({ OffsiteRequest($0) }) == request else { return }
                try await answer(request, failure.map { .failed($0) } ?? .passed)
            } catch { logger.warning("the probe of new offsite settings cannot be answered: \(error)") }
        }
    }

    private func answer(_ request: OffsiteRequest, _ outcome: TrialOutcome) async throws(ProposeError) {
        let name: String = replica.configuration.name
        let masters: [String] = replica.status.members.filter { !$0.isWitness && !$0.name.isEmpty }.map(\.name)
        let answer = OffsiteAnswer(to: request, by: name, outcome, masters: masters)
        _ = try await replica.propose(Txn(success: [.put(Key(OffsiteAnswer.key(of: name)), answer.tree.serialized())]))
    }

    /// Runs one trial; nil if it passes. The settings have credentials, so they go to the standard input.
    private func failure(with settings: OffsiteSettings) async -> String? {
        do {
            let result: (status: Int32, output: [UInt8], errors: String) = try await onOwnThread { [command] in
                try Subprocess.runWithInput(
                    command, input: settings.tree.serialized(), variables: [:], timeoutSeconds: Self.secondsMax)
            }
            guard result.status != 0 else { return nil }
            // The programs' own messages may quote credentials, so they go only to this master's log.
            if !result.output.isEmpty {
                logger.warning("offsite probe: \(String(decoding: result.output, as: UTF8.self))")
            }
            let text: String = result.errors.split(byte: "\n").joined(separator: "; ")
            let shown: Substring = text.trimmingPrefix("Error: ").prefix(Self.failureCharactersMax)
            return shown.isEmpty ? "the probe ended with status \(result.status)" : String(shown)
        } catch { return "\(error)" }
    }
}
