// Reads the state from disk at startup, on a separate thread. Meanwhile a member with earlier data already votes and
// acknowledges entries, for which it needs only its log. `Replica.start` waits until the state is read.
import KVCore
import KVDisk
import Logging
import NIOCore
import Synchronization
import System

/// A state that is being read.
struct StateReading {
    let thread = WorkerThread("load")
    let ended: EventLoopPromise<Void>
}

extension ReplicaInput {
    func isWatch(_ wanted: WatchID) -> Bool {
        if case .watch(wanted, _, _, _, _) = self { true } else { false }
    }
}

extension ReplicaLoop {
    /// Completes when the state is read; fails when it cannot be used, or when the replica ends.
    func stateIsRead() -> EventLoopFuture<Void> {
        eventLoop.flatSubmit { [self] in stateOutcome ?? eventLoop.makeSucceededVoidFuture() }
    }

    func readState(_ folder: ReplicaFolder) {
        let reading = StateReading(ended: eventLoop.makePromise())
        stateReading = reading
        stateOutcome = reading.ended.futureResult
        let began = Clock.milliseconds()
        reading.thread.submit { [self] in
            let result: Result<FoundState, DiskError>
            do throws(DiskError) {
                result = .success(try folder.readState(isWanted: { [mailbox] in !mailbox.isClosed }))
            } catch { result = .failure(error) }
            eventLoop.execute { [self] in stateWasRead(result, milliseconds: Clock.milliseconds() - began) }
        }
    }

    private func stateWasRead(_ result: Result<FoundState, DiskError>, milliseconds: Int64) {
        guard let reading = stateReading, !isEnded else { return }
        stateReading = nil
        _ = reading.thread.end(within: 0)
        switch result {
        case .failure(let error): return reading.ended.fail(error)
        case .success(let found):
            core.wake(at: Clock.milliseconds())
            if found.damage == nil {
                core.stateRead(found.machine, found.configuration)
            } else {
                core.stateUnreadable()
            }
            use(found)
            configuration.logger.info(
                "the state is read",
                metadata: ["keys": "\(core.state.tree.count)", "milliseconds": "\(milliseconds)"])
        }
        let watches = earlyWatches
        earlyWatches = []
        for watch in watches { handle(watch) }
        pump()
        reading.ended.succeed()
    }

    /// Starts writing applied entries to this database.
    func use(_ found: FoundState) {
        stateStore.withLock { $0 = found.store }
        logWriter?.use(found.store)
        stateWriter = StateWriter(
            found.store, at: core.state.revision, eventLoop,
            checkpointMilliseconds: configuration.checkpointMilliseconds, syncs: figures.stateSyncs,
            durable: { [self] index in core.stateDurable(at: index) },
            failed: { [self] error in fatal("\(error)") })
        if let damage = found.damage {
            configuration.logger.error(
                "the state is damaged: nothing is served until the leader has sent its own",
                metadata: ["reason": "\(damage)"])
        }
        if found.isRemade { configuration.logger.warning("the state was damaged: it is rebuilt from the log") }
    }
}
