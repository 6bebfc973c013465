// The order in which upstream DNS servers are asked while some are silent.
import DNSServer
import NIOCore
import Testing

struct UpstreamHealthTests {
    private let servers: [SocketAddress]

    init() throws { servers = try ["192.0.2.1", "192.0.2.2"].map { try SocketAddress(ipAddress: $0, port: 53) } }

    private func second(_ number: Int64) -> NIODeadline { .uptimeNanoseconds(1) + .seconds(number) }

    @Test func `a silent server stays last and gets one copy a second, until it answers`() {
        var health = UpstreamHealth()
        for time in Int64(0)..<60 {
            health.record(servers[0], overTCP: false, hasAnswered: false, now: second(time))
            let plans = (0..<2).map { _ in health.plan(servers, overTCP: false, now: second(time)) }
            #expect(plans.allSatisfy { $0.order == [servers[1], servers[0]] })
            #expect(plans.map(\.trials) == [[servers[0]], []])
        }
        #expect(health.plan(servers, overTCP: true, now: second(60)).order == servers)
        health.record(servers[0], overTCP: false, hasAnswered: true, now: second(60))
        let plan = health.plan(servers, overTCP: false, now: second(61))
        #expect(plan.order == servers && plan.trials.isEmpty)
    }

    @Test func `a name that no server resolves does not bring a dead server to the front`() {
        var health = UpstreamHealth()
        health.record(servers[1], overTCP: false, hasAnswered: true, now: second(0))
        for server in servers { health.record(server, overTCP: false, hasAnswered: false, now: second(1)) }
        health.keep(Set(servers))
        #expect(health.plan(servers, overTCP: false, now: second(2)).order == [servers[1], servers[0]])
        health.keep([])
        #expect(health.plan(servers, overTCP: false, now: second(2)).order == servers)
    }
}
