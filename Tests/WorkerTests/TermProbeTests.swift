// A balancer's probe compares the terms of several masters.
import NIOCore
import NetBalancer
import NodeTrials
import Synchronization
import Testing

struct TermProbeTests {
    private final class Masters: Sendable {
        /// By port. A master without an entry does not answer.
        let terms = Mutex<[Int: UInt64]>([1: 5, 2: 5])
        let told = Mutex<[UInt64]>([])

        func probe() -> TermProbe {
            TermProbe { backend, elsewhere, _ in
                if let elsewhere { self.told.withLock { $0.append(elsewhere) } }
                let term = self.terms.withLock { $0[backend.port] }
                return (term == nil ? .failed : .healthy, term)
            }
        }
    }

    private func round(_ probe: TermProbe) async -> BackendHealth {
        _ = await probe.check(Backend(host: "m", port: 2), within: .seconds(1))
        return await probe.check(Backend(host: "m", port: 1), within: .seconds(1))
    }

    @Test(arguments: [(5, BackendHealth.failed), (0, .failed), (6, .replaced)])
    func `one failed probe is enough only after an election`(term: Int, health: BackendHealth) async {
        let masters = Masters()
        let probe = masters.probe()
        #expect(await round(probe) == .healthy)
        masters.terms.withLock { $0 = [2: UInt64(term)] }
        #expect(await round(probe) == health)
        let (silent, other) = (Backend(host: "m", port: 1), Backend(host: "m", port: 2))
        var table = BackendTable([silent, other])
        let dropped = table.recordProbes([silent: health, other: .healthy])
        #expect(dropped == (health == .replaced ? [silent] : []))
    }

    @Test func `a master hears of another leader only when the balancer avoids it already`() async {
        let masters = Masters()
        let probe = masters.probe()
        masters.terms.withLock { $0 = [1: 0, 2: 6] }
        #expect(await round(probe) == .cutOff)
        #expect(masters.told.withLock { $0 } == [])
        #expect(await round(probe) == .cutOff)
        #expect(masters.told.withLock { $0 } == [6])
    }

    @Test(arguments: [
        ([5, 0, 6, 6, 6], true), ([5, 5, 0, 6, 6, 6, 6], true), ([5, 0, 6, 6], true), ([5, 6, 7], true),
        ([5, 5, 5, 9, 9], false), ([5, 0, 9], false), ([6, 5, 5], false)
    ])
    func `a master is cut off and told so when most others name a higher term`(terms: [Int], isCutOff: Bool) async {
        let masters = Masters()
        let probe = masters.probe()
        for (index, term) in terms.enumerated().dropFirst() {
            masters.terms.withLock { $0[index + 1] = UInt64(term) }
            _ = await probe.check(Backend(host: "m", port: index + 1), within: .seconds(600))
        }
        masters.terms.withLock { $0[1] = UInt64(terms[0]) }
        for _ in 0..<2 {
            #expect(
                await probe.check(Backend(host: "m", port: 1), within: .seconds(600)) == (isCutOff ? .cutOff : .healthy)
            )
        }
        #expect(masters.told.withLock { $0.map { Int($0) } } == (isCutOff ? [terms.max() ?? 0] : []))
    }

    @Test(arguments: [(5, BackendHealth.healthy), (6, .replaced)])
    func `a silent master is given up early only after an election`(term: Int, health: BackendHealth) async {
        let masters = Masters()
        let (compared, signal) = AsyncStream<Void>.makeStream()
        let probe = TermProbe { backend, _, _ in
            let terms = masters.terms.withLock { $0 }
            if terms[1] != nil { return (.healthy, 5) }
            // The first master answers only once the other has said that no election was held.
            if backend.port == 1 { for await _ in compared {} } else if term == 5 { signal.finish() }
            return (.healthy, UInt64(term))
        }
        #expect(await round(probe) == .healthy)
        masters.terms.withLock { $0[1] = nil }
        #expect(await probe.check(Backend(host: "m", port: 1), within: .milliseconds(20)) == health)
    }

    @Test func `an election that ends after the first question is noticed while the master is silent`() async {
        let isSilent = Atomic(false)
        let questions = Atomic(0)
        let probe = TermProbe { backend, _, _ in
            guard isSilent.load(ordering: .relaxed) else { return (.healthy, 5) }
            if backend.port == 2 { return (.healthy, questions.add(1, ordering: .relaxed).newValue < 3 ? 5 : 6) }
            do { try await Task.sleep(for: .seconds(600)) } catch { return (.failed, nil) }
            return (.healthy, 5)
        }
        #expect(await round(probe) == .healthy)
        // A third master falls silent together with the first.
        #expect(await probe.check(Backend(host: "m", port: 3), within: .seconds(1)) == .healthy)
        isSilent.store(true, ordering: .relaxed)
        #expect(await probe.check(Backend(host: "m", port: 1), within: .milliseconds(20)) == .replaced)
    }
}
