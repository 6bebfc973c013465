// The loop of every write: plan on a confirmed state, wait for older tickets, propose, and begin again if a guard has
// failed. A write gives up only at its deadline, when its client has left, or when it was held and then overtaken.
import API
import Access
import Admission
import KVCore
import KVReplica
import Objects
import Raft

extension ResourceStore {
    /// The time after which a write that keeps losing to others gets 504.
    private static let writeTimeMax: Duration = .seconds(60)
    /// If the first ticket of a queue stays for this long, its server counts as gone.
    private static let ticketPatience: Duration = .seconds(1)

    /// What a write keeps from one attempt to the next.
    private struct Attempts {
        var hold: WriteHold
        var turn: WriteTurn
        var webhookTime: Duration = .zero
        let deadline: ContinuousClock.Instant = .now + ResourceStore.writeTimeMax

        func checkMayGoOn() throws(StatusError) {
            guard Task.isCancelled || .now >= deadline else { return }
            throw Status.timeout("the request ended while others wrote the same object; nothing was written")
        }
    }

    /// Plans the write and proposes it, and repeats both while guards fail. `plan` starts again from admission each
    /// time, also after a webhook has responded. An update or apply passes `reading`, so that the stored custom
    /// resource is converted to the request's version before `plan` reads it.
    func commit(
        _ call: WriteCall, reading: WriteCall? = nil, _ plan: @Sendable (KVView) throws(StatusError) -> WritePlan
    ) async throws(StatusError) -> WriteOutcome {
        let number: UInt64 = outcomes.begin(call)
        do {
            let outcome: WriteOutcome = try await repeatAttempts(call, reading, plan)
            outcomes.end(number, .done)
            return outcome
        } catch {
            outcomes.end(number, Task.isCancelled ? .abandoned : .refused(error))
            throw error
        }
    }

    private func repeatAttempts(
        _ call: WriteCall, _ reading: WriteCall?, _ plan: @Sendable (KVView) throws(StatusError) -> WritePlan
    ) async throws(StatusError) -> WriteOutcome {
        var attempts = Attempts(
            hold: WriteHold(call.state, window: conflictRetryWindow, isInProcess: call.isInProcess, now: .now),
            turn: WriteTurn(server: serverID))
        defer { remove(attempts.turn.tickets.map { KeyRange($0) }) }
        var hasWaited = false
        while true {
            let (planned, view) = try await makePlan(call, reading, &attempts, plan)
            let finalPlan = try await inStorageVersion(planned, view)
            recordAuditAnnotations(finalPlan)
            guard var txn = finalPlan.txn else { return finalPlan.outcome }
            if let since = attempts.hold.since, !planned.isConditional, await isOvertaken(call, since: since, view) {
                // A client that reads this answer has not given the write up, so it may send it again.
                throw Status.timeout(
                    "the request was held up and others wrote meanwhile; nothing was written", retryAfterSeconds: 1)
            }
            txn.isPartOfDeletion = finalPlan.isPartOfDeletion(in: view)
            attempts.turn.charged = finalPlan.charge.map { QuotaLedger.keys(of: $0, view) } ?? []
            // A write waits once for each proposal, so newer tickets cannot keep it from taking its own.
            let ahead = hasWaited ? [] : attempts.turn.ticketsAhead(of: txn, in: view)
            hasWaited = !ahead.isEmpty
            if hasWaited {
                try await wait(for: ahead, &attempts)
            } else if let revision = try await attempt(txn, finalPlan.charge, call, view, &attempts) {
                return finalPlan.outcome.stamped(revision)
            }
            try attempts.checkMayGoOn()
        }
    }

    /// Proposes a transaction that was planned on `view`. Returns its revision; nil if it must be planned again.
    private func attempt(
        _ planned: Txn, _ charge: QuotaCharge?, _ call: WriteCall, _ view: KVView, _ attempts: inout Attempts
    ) async throws(StatusError) -> Revision? {
        var txn = planned
        if attempts.turn.isContested, !store.refusesGrowth {
            // The lease removes the tickets of a crashed master from a key that nobody writes again.
            let lease = await eventLease.lease(store, now: now())
            attempts.turn.enlist(&txn, lease: lease)
        }
        // Lets the other writes of the group make their plans, so that all proposals come together.
        if call.isBatched { await Task.yield() }
        // Here and below, `times` only records timestamps for tracing.
        call.consultation.times.propose()
        guard let result = try await propose(txn, charge, call.fence) else { return nil }
        if result.succeeded {
            attempts.turn.win(txn)
            outcomes.count(txn, of: call)
            call.consultation.times.commit(result.revision)
            return result.revision
        }
        // Catches up if this master has not yet applied the write that made the guard fail.
        if store.view().revision < result.revision { try await store.barrier() }
        attempts.turn.lose(planned, planned: view, present: store.view())
        return nil
    }

    /// Whether the call's object may have been written or deleted after the revision.
    private func isOvertaken(_ call: WriteCall, since revision: Revision, _ view: KVView) async -> Bool {
        if let record = view.stored(call.key) { return record.modRevision > revision }
        if call.attributes.verb == "create" { return false }
        let before = Freshness.exactly(revision, KeyRange(call.key))
        do { return try await store.read(before).view.stored(call.key) != nil } catch { return true }
    }

    /// Returns when the tickets are gone, or have been given up because their server does not use them.
    private func wait(for tickets: [Key], _ attempts: inout Attempts) async throws(StatusError) {
        var (ahead, revision) = (tickets, Revision.zero)
        var head: (ticket: Key, since: ContinuousClock.Instant)?
        while true {
            do {
                let view = store.view()
                ahead.removeAll { view.stored($0) == nil }
                revision = view.revision
            }
            attempts.hold.step(to: revision, lapses: store.lapses, now: .now)
            guard let first = ahead.first, let last = ahead.last else { return }
            try attempts.checkMayGoOn()
            let began = ContinuousClock.now
            if head?.ticket != first { head = (first, began) }
            if let head, began - head.since >= Self.ticketPatience {
                let abandoned = WriteTurn.siblings(of: first)
                remove([abandoned])
                ahead.removeAll { abandoned.contains($0) }
                continue
            }
            await waitForChange(of: last, after: revision, within: Self.ticketPatience)
            attempts.hold.excuse(min(.now - began, Self.ticketPatience))
        }
    }

    /// Deletes tickets in the background. If that fails, the next write that waits for them deletes them.
    private func remove(_ tickets: [KeyRange]) {
        guard !tickets.isEmpty else { return }
        store.propose(Txn(success: tickets.map { .delete($0, returnPrevious: false) }), fence: nil) { _ in }
    }

    /// Proposes the plan. Returns nil if the write had to wait for others that use the same quota, and must be planned
    /// again.
    private func propose(
        _ plainTxn: Txn, _ charge: QuotaCharge?, _ fence: Term?
    ) async throws(StatusError) -> TxnResult? {
        // Encrypts the values, if encryption at rest is configured.
        let txn = try await store.sealed(plainTxn)
        guard let charge else { return try await propose(txn, fence) }
        switch await quotas.propose(txn, charge, store, fence: fence) {
        case .done(.success(let result)): return result
        case .done(.failure(let error)):
            eventLease.forget()
            throw StoreRefusal.status(error)
        case .held:
            // The write must first wait for other writes to this namespace that are in flight.
            await quotas.wait(charge.namespace)
            return nil
        case .refused(let error): throw error
        }
    }

    private func propose(_ txn: Txn, _ fence: Term?) async throws(StatusError) -> TxnResult {
        do { return try await store.propose(txn, fence: fence) } catch {
            // The cause may be that the event lease has expired.
            eventLease.forget()
            throw error
        }
    }

    /// Runs `plan` until it returns a plan or a final error. `plan` is synchronous: to call a webhook, it records the
    /// call in the consultation and throws. This function then makes the recorded calls and runs `plan` again.
    private func makePlan(
        _ call: WriteCall, _ reading: WriteCall?, _ attempts: inout Attempts,
        _ plan: (KVView) throws(StatusError) -> WritePlan
    ) async throws(StatusError) -> (plan: WritePlan, view: KVView) {
        let consultation = call.consultation
        while true {
            let view = call.state.view()
            attempts.hold.step(to: view.revision, lapses: store.lapses, now: .now)
            try await convertStoredObject(reading, view)
            do {
                let planned = try await policy.access.runWithWebhooks(using: consultation.access) {
                    () throws(StatusError) in
                    // Discards the webhook calls of the previous attempt, because this attempt may need different ones.
                    _ = consultation.takePendingCalls()
                    return try plan(view)
                }
                return (planned, view)
            } catch {
                let questions = consultation.takePendingCalls()
                if questions.isEmpty { throw error }
                let timeLeft = min(webhookTimeMax, call.timeout ?? webhookTimeMax) - attempts.webhookTime
                let spent = try await callWebhooks(questions, consultation, view, within: timeLeft)
                attempts.webhookTime += spent
                attempts.hold.excuse(spent)
                // A webhook may have made an object that the write needs, through another master.
                _ = try await confirmer.confirm()
            }
        }
    }
}
