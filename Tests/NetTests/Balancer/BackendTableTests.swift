import NetBalancer
import Testing

private let (a, b, c) = (Backend(host: "a", port: 1), Backend(host: "b", port: 1), Backend(host: "c", port: 1))

extension BackendHealth: ExpressibleByBooleanLiteral {
    public init(booleanLiteral isHealthy: Bool) { self = isHealthy ? .healthy : .failed }
}

struct BackendTableTests {
    private func table() -> BackendTable { BackendTable([a, b, c]) }

    @Test func `an IPv6 address stands in brackets before the port`() {
        #expect(Backend("[fd00::1]:6443") == Backend(host: "fd00::1", port: 6443))
        #expect(Backend(host: "fd00::1", port: 6443).description == "[fd00::1]:6443")
        #expect(Backend("m1:6443") == Backend(host: "m1", port: 6443))
        for text in ["fd00::1:6443", "[fd00::1]", "[fd00::1:6443", "[]:1", "[m1]:1", ":1", "m1", "m1:0"] {
            #expect(Backend(text) == nil, "\(text)")
        }
    }

    @Test func `a backend that fails its probes while others answer is given up once`() {
        var table = table()
        #expect(table.recordProbes([a: false, b: true, c: true]) == [])
        #expect(table.hasSuspectBackend)
        #expect(table.recordProbes([a: false, b: true, c: true]) == [a])
        #expect(table.state(of: a) == .failed)
        #expect(!table.hasSuspectBackend)
        #expect(table.recordProbes([a: false, b: true, c: true]) == [])
        #expect(table.order().last == a)
    }

    @Test func `when every probe fails no connection is given up`() {
        var table = table()
        for _ in 0..<5 { #expect(table.recordProbes([a: false, b: false, c: false]) == []) }
        #expect(table.order().count == 3)
    }

    @Test func `backends that stay silent are given up when the first one answers again`() {
        var table = table()
        for _ in 0..<3 { #expect(table.recordProbes([a: false, b: false, c: false]) == []) }
        #expect(table.recordProbes([a: true, b: false, c: false]) == [b, c])
        #expect(table.order().first == a)
    }

    @Test func `if all have failed, the backend with the fewest failures is tried first`() {
        var table = table()
        _ = table.recordProbes([a: false, b: true, c: false])
        for _ in 0..<2 { _ = table.recordProbes([a: false, b: false, c: false]) }
        #expect(table.order().first == b)
    }

    @Test func `a backend that answers again takes connections after two good probes`() {
        var table = table()
        for _ in 0..<2 { _ = table.recordProbes([a: false, b: true, c: true]) }
        _ = table.recordProbes([a: true, b: true, c: true])
        #expect(table.state(of: a) == .recovering)
        _ = table.recordProbes([a: true, b: true, c: true])
        #expect(table.state(of: a) == .active)
        for _ in 0..<2 { _ = table.recordProbes([a: true, b: true, c: true]) }
        #expect(table.recordProbes([a: false, b: true, c: true]) == [])
        #expect(table.recordProbes([a: false, b: true, c: true]) == [a])
    }

    @Test func `a backend that refuses connections gets no new ones, and loses the others after some probes`() {
        var table = table()
        table.refused(a)
        #expect(table.state(of: a) == .failed && table.order().last == a)
        for _ in 1..<BackendTable.drainingProbes { #expect(table.recordProbes([a: false, b: true, c: true]) == []) }
        #expect(table.recordProbes([a: false, b: true, c: true]) == [a])
        #expect(table.recordProbes([a: false, b: true, c: true]) == [])
    }

    @Test func `a refused connection makes a backend fail at once, a slow one only puts it in doubt`() {
        var table = table()
        table.refused(a)
        table.markSuspect(b)
        #expect(table.hasSuspectBackend)
        #expect(table.state(of: b) == .active)
        #expect(table.order().first == c)
        #expect(table.recordProbes([a: false, b: true, c: true]) == [])
        #expect(!table.hasSuspectBackend)
    }

    @Test func `only the first refusal of many is news`() {
        var table = table()
        var news = [table.refused(a), table.refused(a)]
        _ = table.recordProbes([a: true, b: true, c: true])
        news.append(table.refused(a))
        #expect(news == [true, false, true])
    }

    @Test func `a backend that is cut off gets no new connections while another one can serve`() {
        var table = table()
        for _ in 0..<5 {
            table.opened(b)
            table.opened(c)
        }
        #expect(table.order().first == a)
        // It keeps the connections that it has: it ends them itself, in order.
        for _ in 0..<20 { #expect(table.recordProbes([a: .cutOff, b: true, c: true]) == []) }
        #expect(table.order().last == a && table.cutOff == [a] && !table.isSettled)
        table.refused(c)
        #expect(table.order() == [b, a, c])
        _ = table.recordProbes([a: true, b: true, c: false])
        #expect(table.order().first == a && table.cutOff == [])
    }

    @Test func `when every backend is cut off, all take connections in turn`() {
        var table = table()
        #expect(table.recordProbes([a: .cutOff, b: .cutOff, c: .cutOff]) == [])
        var first: Set<Backend> = []
        for _ in 0..<3 { if let next = table.order().first { first.insert(next) } }
        #expect(first == [a, b, c])
        _ = table.recordProbes([a: false, b: .cutOff, c: true])
        #expect(table.recordProbes([a: false, b: .cutOff, c: true]) == [a])
        #expect(table.order() == [c, b, a])
    }

    @Test func `a backend whose connections end at once is not taken for the idlest`() {
        var table = table()
        for backend in [a, b, c] { table.opened(backend) }
        var taken: [Backend: Int] = [:]
        for _ in 0..<300 {
            guard let next = table.order().first else { continue }
            taken[next, default: 0] += 1
            table.opened(next)
            // It refuses each request quickly; the others keep their clients.
            if next == a { table.closed(a) }
        }
        #expect(taken.values.allSatisfy { (90...110).contains($0) }, "\(taken)")
        for _ in 0..<10 { _ = table.recordProbes([a: true, b: true, c: true]) }
        #expect(table.order().first == a)
    }

    @Test func `the last backend that refuses keeps its connections`() {
        var table = BackendTable([a])
        table.refused(a)
        for _ in 0...BackendTable.drainingProbes { #expect(table.recordProbes([a: false]) == []) }
        #expect(table.order() == [a])
    }
}
