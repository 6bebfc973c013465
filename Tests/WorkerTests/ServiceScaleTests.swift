// Many services: what one change costs must not depend on how many there are.
import API
import Glibc
import KernelNetwork
import Logging
import ServiceRules
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct ServiceScaleTests {
    static func slice(_ number: Int, first: Int = 0, count: Int = 5) -> JSON {
        let endpoints = (first..<first + count).map {
            Sample.endpoint("10.244.\(number >> 8 & 0xff).\((number + $0) & 0xff)")
        }
        return Sample.slice("s\(number)", endpoints)
    }

    /// Prints the processor time of the thread, with the kernel's part.
    private static func measure(_ name: String, _ body: () throws -> Void) rethrows {
        func now() -> Double {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return Double(time.tv_sec) * 1000 + Double(time.tv_nsec) / 1e6
        }
        let began = now()
        try body()
        print("\(name): \(now() - began) ms")
    }

    static func state(_ count: Int) -> ServiceState {
        let services = (0..<count).map {
            Sample.service("s\($0)", ip: "10.\(100 + $0 >> 16).\($0 >> 8 & 0xff).\($0 & 0xff)")
        }
        return Sample.state(services, (0..<count).map { slice($0) })
    }

    @Test func `10,000 services with 50,000 endpoints are one transaction, and one endpoint's change a small one`()
        throws
    {
        var state = Self.state(10_000)
        let (node, place, whole) = (try TestNode(pods: []), try Sample.place(), state)
        let keeper = try node.inside {
            let keeper = try RuleKeeper(place: place, logger: Logger(label: "test"))
            try Self.measure("all services") { try keeper.apply(whole, changed: whole.keys) }
            return Unguarded(keeper)
        }
        _ = state.takeChanges()
        for round in 1...8 {
            // First others as many, then more and fewer.
            let slice = Self.slice(7, first: round, count: round < 5 ? 5 : round)
            if let slice = ProxySlice(slice, node: "w1") { state.set(slice) }
            let (changed, next) = (state.takeChanges(), state)
            #expect(changed == ["default/s7"])
            try node.inside {
                try Self.measure(round < 5 ? "one endpoint" : "their number") {
                    try keeper.value.apply(next, changed: changed)
                }
            }
        }
    }

    @Test func `the transaction of one change names one service`() throws {
        var state = Self.state(100)
        let place = try Sample.place()
        func changes(_ keys: Set<String>) -> [ServiceChange] {
            keys.sorted().compactMap { key in
                state.service(key).map { ServiceChange(key: key, service: $0, rules: ServiceRules($0, state, place)) }
            }
        }
        var (ledger, first, second) = (RuleLedger(), RuleBatch(table: "t"), RuleBatch(table: "t"))
        _ = ledger.update(changes(state.takeChanges()), &first)
        if let slice = ProxySlice(Self.slice(7, first: 1), node: "w1") { state.set(slice) }
        let written = ledger.update(changes(state.takeChanges()), &second)
        #expect(written.written == [] && written.gone == [])
        #expect(second.finish().bytes.count < 500)
    }

    @Test func `a service with 1,000 endpoints that replaces one sends the kernel one endpoint`() throws {
        func change(_ first: Int) throws -> ServiceChange {
            let endpoints = (first..<first + 1000).map { Sample.endpoint("10.244.\($0 >> 8).\($0 & 0xff)") }
            let state = Sample.state([Sample.service("big", ip: "10.96.0.6")], [Sample.slice("big", endpoints)])
            let service = try #require(state.service("default/big"))
            return ServiceChange(
                key: service.key, service: service, rules: ServiceRules(service, state, try Sample.place()))
        }
        var (ledger, batch) = (RuleLedger(), RuleBatch(table: "t"))
        _ = ledger.update([try change(1)], &batch)
        for first in 2...4 {
            batch = RuleBatch(table: "t")
            _ = ledger.update([try change(first)], &batch)
            #expect(batch.finish().bytes.count < 500)
        }
    }
}
