// The parser of host entries and stub domains.
import DNSServer
import NetDNS
import Testing

struct DNSAdditionsTests {
    @Test func `a comment ends with its line, and a port is none`() {
        let plain = [
            "tern.local/hosts": "10.0.0.7 a.test;10.0.0.8 b.test", "tern.local/stub-domains": "corp 10.0.0.1#53"
        ]
        let commented = [
            "tern.local/hosts": "# 10.0.0.6 c.test\r10.0.0.7 a.test # c.test; 10.0.0.9 d.test\n10.0.0.8 b.test#1st",
            "tern.local/stub-domains": "#1 old 10.0.0.2\ncorp 10.0.0.1#53#new #2 10.0.0.3"
        ]
        #expect(DNSAdditions(annotations: commented) == DNSAdditions(annotations: plain))
        #expect(DNSAdditions(annotations: plain).malformed.isEmpty)
    }

    @Test(arguments: ["\n", "\r\n", "\r", ";", " ;\n\n"])
    func `a malformed entry costs only itself`(separator: String) throws {
        let bad = ["a.test", "10.0.0.1", "10.0.0.1 a..b", "\u{301}", "10.0.0.256 a.test"]
        let hosts = (bad + ["10.0.0.1\tb.test A.test", "fd00::1 a.test."]).joined(separator: separator)
        let stubs = ["corp 10.0.0.1#70000", "corp #", "corp 10.0.0.1#53 fd00::1"].joined(separator: separator)
        let additions = DNSAdditions(annotations: ["tern.local/hosts": hosts, "tern.local/stub-domains": stubs])
        #expect(additions.malformed.count == bad.count + 2)
        let name = try #require(DNSName("a.test"))
        #expect(additions.records(for: DNSQuestion(name: name, type: DNSType.a))?.map(\.data) == [.a([10, 0, 0, 1])])
        #expect(additions.records(for: DNSQuestion(name: name, type: DNSType.aaaa))?.count == 1)
        #expect(additions.records(for: DNSQuestion(name: name, type: DNSType.mx)) == [])
    }
}
