// A worker's part in fencing. Each renewal of its Lease prolongs its permit. Without masters it asks its witnesses
// whether they have lost them too, and answers the same question of others.
import API
import Logging
import Synchronization
import System

package final class FenceAgent: Sendable {
    package struct Witness: Sendable, Hashable {
        package let name: String
        package let host: String
        package let port: Int

        fileprivate init?(_ node: JSON) {
            let addresses: [JSON] = node["status", "addresses"]?.elements ?? []
            let ready: JSON? = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
            guard let status = ready?["status"], status != "Unknown",
                let host = addresses.first(where: { $0["type"] == "InternalIP" })?["address"]?.string
            else { return nil }
            (name, self.host) = (node.name, host)
            port = Int(node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int ?? 10250)
        }
    }

    /// One write of the Lease.
    package struct Renewal: Sendable {
        fileprivate let began: Int64
        fileprivate let witnesses: [Witness]
    }

    private struct State {
        var permit: FencePermit = FencePermit()
        /// The witnesses of the next renewal; nil until the nodes were listed.
        var chosen: [Witness]?
        /// Each list that the stored Lease may have, since a write without an answer may have taken effect.
        var declared: Set<[Witness]> = []
        var testimony: UInt64 = .random(in: 0 ... .max)
        var lastContact: Int64 = Clock.sinceBoot()

        var hasLostMasters: Bool { Clock.sinceBoot() - lastContact > FenceTerms.contactMax }
    }

    private static let candidatesMax: Int = 16

    private let node: String
    private let logger: Logger
    private let publish: @Sendable (FencePermit) -> Void
    private let state: Mutex<State> = Mutex(State())

    /// `publish` hands each new permit to the guard, which enforces it.
    package init(node: String, logger: Logger, publish: @escaping @Sendable (FencePermit) -> Void) {
        (self.node, self.logger, self.publish) = (node, logger, publish)
    }

    package func allows(_ uid: String) -> Bool { state.withLock { $0.permit.allows(uid, now: Clock.sinceBoot()) } }

    package func willRenew(_ lease: inout JSON) -> Renewal {
        state.withLock { state in
            let witnesses: [Witness] = state.chosen ?? []
            state.declared.insert(witnesses)
            lease[note: .witnesses] = witnesses.map(\.name)
            lease[note: .testimony] = [String(state.testimony, radix: 16)]
            return Renewal(began: Clock.sinceBoot(), witnesses: witnesses)
        }
    }

    package func didRenew(_ renewal: Renewal, stored: JSON) {
        state.withLock { state in
            (state.declared, state.lastContact) = ([renewal.witnesses], Clock.sinceBoot())
            state.permit.fenced = Set(stored[note: .fenced] ?? [])
            prolong(&state, from: renewal.began)
        }
    }

    /// Whether this worker has lost the masters too.
    package func vouch() -> Bool {
        state.withLock { state in
            guard state.hasLostMasters else { return false }
            state.testimony &+= 1
            return true
        }
    }

    /// Runs until the task is cancelled. `ask` must return within a few seconds.
    package func run(_ client: any ObjectClient, ask: @escaping @Sendable (Witness) async -> Bool) async {
        async let choosing: Void = keepChoosing(client)
        repeat { await collectVouches(ask) } while await pause(seconds: 1)
        await choosing
    }

    private func prolong(_ state: inout State, from began: Int64) {
        state.permit.end = max(state.permit.end, began + FenceTerms.permit)
        publish(state.permit)
    }

    private func collectVouches(_ ask: @escaping @Sendable (Witness) async -> Bool) async {
        let began: Int64 = Clock.sinceBoot()
        guard let lists = state.withLock({ $0.hasLostMasters && began < $0.permit.end ? $0.declared : nil }) else {
            return
        }
        let vouchers: Set<Witness?> = await withTaskGroup(of: Witness?.self) { group in
            for witness in Set(lists.joined()) { group.addTask { await ask(witness) ? witness : nil } }
            return await group.reduce(into: []) { $0.insert($1) }
        }
        state.withLock { state in
            // Once a permit has ended, only the masters know whether the pods were replaced.
            guard Clock.sinceBoot() < state.permit.end,
                state.declared.allSatisfy({ $0.count(where: vouchers.contains) >= FenceTerms.vouchers(of: $0.count) })
            else { return }
            prolong(&state, from: began)
        }
    }

    private func keepChoosing(_ client: any ObjectClient) async {
        let options: ListOptions = ListOptions(labelSelector: "\(FenceTerms.label)=true", limit: Self.candidatesMax)
        repeat {
            do throws(StatusError) {
                let all: [Witness] = try await client.list(.nodes, namespace: nil, options).items.compactMap(
                    Witness.init)
                let others: [Witness] = all.filter { $0.name > node } + all.filter { $0.name < node }
                state.withLock { $0.chosen = Array(others.prefix(FenceTerms.witnessesMax)) }
            } catch { logger.info("fencing: the witnesses stay as they are: \(error.message)") }
        } while await pause(seconds: state.withLock { $0.chosen == nil ? 1 : 10 })
    }

    private func pause(seconds: Int) async -> Bool {
        do { try await Task.sleep(for: .seconds(seconds)) } catch { return false }
        return true
    }
}
