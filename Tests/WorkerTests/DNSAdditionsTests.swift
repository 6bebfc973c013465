// The parser of host entries and stub domains.
import DNSServer
import NetDNS
import Testing

struct DNSAdditionsTests {
    @Test(arguments: ["\n", "\r\n", ";", " ;\n\n"])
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
