// Reads the state from disk at startup, on a separate thread. Meanwhile a member with earlier data already votes and
// acknowledges entries, for which it needs only its log. `Replica.start` waits until the state is read.
import KVCore
import KVDisk
import Logging
import NIOCore
import Synchronization
import System

/// A state that is being read.
struct StateLoad {
    let thread = WorkerThread("load")
    let completion: EventLoopPromise<Void>
}

extension ReplicaInput {
    func isWatch(_ id: WatchID) -> Bool {
        if case .watch(id, _, _, _, _) = self { true } else { false }
    }
}

extension ReplicaLoop {
    /// Completes when the state is read; fails when it cannot be used, or when the replica ends.
    func whenStateIsLoaded() -> EventLoopFuture<Void> {
        eventLoop.flatSubmit { [self] in stateLoadResult ?? eventLoop.makeSucceededVoidFuture() }
    }

    func readState(_ folder: ReplicaFolder) {
        let load = StateLoad(completion: eventLoop.makePromise())
        stateLoad = load
        stateLoadResult = load.completion.futureResult
        let startTime = Clock.milliseconds()
        load.thread.submit { [self] in
            let result: Result<LoadedState, DiskError>
            do throws(DiskError) {
                result = .success(try folder.readState(shouldContinue: { [mailbox] in !mailbox.isClosed }))
            } catch { result = .failure(error) }
            eventLoop.execute { [self] in finishStateLoad(result, milliseconds: Clock.milliseconds() - startTime) }
        }
    }

    private func finishStateLoad(_ result: Result<LoadedState, DiskError>, milliseconds: Int64) {
        guard let load = stateLoad, !isEnded else { return }
        stateLoad = nil
        _ = load.thread.end(within: 0)
        switch result {
        case .failure(let error): return load.completion.fail(error)
        case .success(let loaded):
            // Gives the core the current time, in case the loop was idle.
            core.wake(at: Clock.milliseconds())
            if loaded.damage == nil {
                core.stateLoaded(loaded.machine, loaded.configuration)
            } else {
                core.stateUnreadable()
            }
            use(loaded)
            configuration.logger.info(
                "the state is read",
                metadata: ["keys": "\(core.state.tree.count)", "milliseconds": "\(milliseconds)"])
        }
        let watches = watchesAwaitingState
        watchesAwaitingState = []
        for watch in watches { handle(watch) }
        processOutputs()
        load.completion.succeed()
    }

    /// Starts writing applied entries to this database.
    func use(_ loaded: LoadedState) {
        stateStore.withLock { $0 = loaded.store }
        logWriter?.use(loaded.store)
        stateWriter = StateWriter(
            loaded.store, at: core.state.revision, eventLoop,
            checkpointMilliseconds: configuration.checkpointMilliseconds, syncs: metrics.stateSyncs,
            durable: { [self] index in core.stateDurable(at: index) },
            failed: { [self] error in stateWriteFailed(error) })
        stateWriter?.isPaused = fileWatch.trouble != nil
        if let damage = loaded.damage {
            configuration.logger.error(
                "the state is damaged: nothing is served until the leader has sent a snapshot",
                metadata: ["reason": "\(damage)"])
        }
        if loaded.isRebuilt { configuration.logger.warning("the state was damaged: it is rebuilt from the log") }
    }
}
