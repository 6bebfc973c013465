// Pauses pods for the last pass of a copy, by freezing their cgroups. No pod stays paused: a process of its own resumes
// it at the limit even if the worker has died, a new worker resumes it at its start, and so does any step that ends it.
import API
import CRI
import Glibc
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class PodFreezer: Sendable {
    /// Why a pause has given no copy. Another attempt may succeed.
    enum Setback: Error { case podIsBusy, tooLong, resumedEarly }

    private struct State {
        /// The cgroups of each paused pod, by its UID.
        var paused: [String: [String]] = [:]
        /// The number of each pod's running steps that start or end containers.
        var busy: [String: Int] = [:]
        var pauses: Int = 0
    }

    /// The part of the limit that is kept for resuming.
    private static let marginNanoseconds: Int64 = 150_000_000
    private static let guardScript: String = #"sleep "$1"; v=$2; shift 2; for f; do echo "$v" >"$f"; done"#

    private let cgroups: Cgroups
    private let configuration: KubeletConfiguration
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    package init(_ cgroups: Cgroups, _ configuration: KubeletConfiguration, logger: Logger) {
        (self.cgroups, self.configuration, self.logger) = (cgroups, configuration, logger)
    }

    // MARK: The pod's own steps

    /// Precedes a step that a runtime cannot do in a frozen cgroup. One that `isEnding` resumes the pod, and any other
    /// waits. No pause begins until `endStep`.
    package func beginStep(of uid: String, isEnding: Bool) async {
        while true {
            let (mayBegin, groups): (Bool, [String]) = state.withLock { state in
                guard isEnding || Task.isCancelled || state.paused[uid] == nil else { return (false, []) }
                state.busy[uid, default: 0] += 1
                return (true, state.paused[uid] ?? [])
            }
            if mayBegin { return thaw(groups) }
            await awaitResumption(of: uid)
        }
    }

    package func endStep(of uid: String) {
        state.withLock { $0.busy[uid] = $0.busy[uid].flatMap { $0 > 1 ? $0 - 1 : nil } }
    }

    /// Runs a probe while the pod is not paused. A failure during which a pause has begun does not count.
    package func probing<Outcome>(
        _ uid: String, isFailure: (Outcome) -> Bool, _ probe: () async -> Outcome
    ) async -> Outcome {
        while true {
            let pauses: Int = state.withLock { $0.pauses }
            await awaitResumption(of: uid)
            let outcome: Outcome = await probe()
            if !isFailure(outcome) || Task.isCancelled || state.withLock({ $0.pauses }) == pauses { return outcome }
        }
    }

    private func awaitResumption(of uid: String) async {
        while state.withLock({ $0.paused[uid] != nil }) {
            do { try await Task.sleep(for: .milliseconds(20)) } catch { return }
        }
    }

    // MARK: Pausing

    /// Runs `body` while the pods are paused, and blocks. `body` must often call its argument, which throws at the limit.
    /// The file `note` gets what `resume(noted:)` needs.
    func whilePaused(_ uids: Set<String>, seconds: Int, note: String, _ body: (() throws -> Void) throws -> Void) throws
    {
        guard !uids.isEmpty else { return try body {} }
        guard configuration.makesPodCgroups else { throw VolumeError("pods without cgroups cannot be paused") }
        let groups: [String] = try reserve(uids)
        defer { state.withLock { state in for uid in uids { state.paused[uid] = nil } } }
        try Files.write(groups.joined(separator: "\n"), to: note, mode: 0o600)
        let end: Int64 = Clock.steady() + Int64(seconds) * 1_000_000_000 - Self.marginNanoseconds
        func check() throws { if Clock.steady() > end { throw Setback.tooLong } }
        let keeper: pid_t = try Subprocess.launch(
            ["sh", "-c", Self.guardScript, "sh", "\(seconds)", cgroups.thawing("").value]
                + groups.map { cgroups.thawing($0).path }, log: nil)
        defer {
            thaw(groups)
            kill(-keeper, SIGKILL)
            _ = Subprocess.wait(for: keeper)
        }
        // With the lock, a step that ends a pod either prevents the pause or resumes the pod after this.
        try state.withLock { state in
            guard uids.allSatisfy({ state.busy[$0] == nil }) else { throw Setback.podIsBusy }
            for group in groups { try cgroups.freeze(group) }
        }
        while try !groups.allSatisfy(cgroups.isFrozen) {
            try check()
            usleep(1000)
        }
        // The writes of a resumed pod can also make the body fail.
        let outcome: Result<Void, any Error> = Result { try body(check) }
        guard try groups.allSatisfy({ try cgroups.exists($0) && cgroups.isFrozen($0) }) else {
            throw Setback.resumedEarly
        }
        try outcome.get()
    }

    /// Returns the pods' cgroups. A pod without one has no processes.
    private func reserve(_ uids: Set<String>) throws -> [String] {
        try state.withLock { state in
            guard uids.allSatisfy({ state.busy[$0] == nil && state.paused[$0] == nil }) else { throw Setback.podIsBusy }
            state.pauses += 1
            for uid in uids {
                state.paused[uid] = CgroupDriver.allCases.flatMap { driver in
                    [QualityOfService.guaranteed, .burstable, .bestEffort].map {
                        PodCgroupPaths(root: configuration.cgroupRoot, driver: driver).path(of: $0, uid: uid)
                    }
                }.filter(cgroups.exists)
            }
            return uids.sorted().flatMap { state.paused[$0] ?? [] }
        }
    }

    /// Resumes the pods that an earlier worker may have left paused.
    func resume(noted note: String) throws(FileError) {
        if Files.exists(note) { thaw(try Files.text(note).split(separator: "\n").map(String.init)) }
    }

    private func thaw(_ groups: [String]) {
        for group in groups {
            do { try cgroups.thaw(group) } catch {
                logger.error("failed to resume a pod", metadata: ["error": "\(error)"])
            }
        }
    }
}
