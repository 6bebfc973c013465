// Which targets lead to another machine. Nothing is connected here: numbers are resolved and compared.
import API
import KernelNetwork
import Testing

struct RemoteAddressTests {
    private func remote(_ host: String, own: [String] = []) throws -> [String] {
        let own = Set(own.compactMap { IPAddress($0) })
        return RemoteAddresses.excludingLocal(try RemoteAddresses.resolve(host), own: own).map(\.description)
    }

    @Test(arguments: [
        "127.0.0.1", "127.9.9.9", "127.1", "2130706433", "0x7f000001", "0177.0.0.1", "0", "0.0.0.0", "::1", "::",
        "::ffff:127.0.0.1", "::ffff:7f00:1", "::127.0.0.1", "::ffff:0.0.0.0", "169.254.77.7", "::ffff:169.254.77.7",
        "fe80::7", "localhost", "224.0.0.1", "ff02::1"
    ])
    func `no form of a loopback, link-local or multicast address leads to another machine`(_ host: String) throws {
        #expect(try remote(host) == [])
    }

    @Test func `the machine's own addresses do not either, and others do`() throws {
        let own = ["192.0.2.4", "fd00::4"]
        for host in own + ["::ffff:192.0.2.4", "3221225988"] { #expect(try remote(host, own: own) == []) }
        #expect(try remote("192.0.2.5", own: own) == ["192.0.2.5"])
        #expect(try remote("::ffff:192.0.2.5", own: own) == ["192.0.2.5"])
        #expect(try remote("fd00::5", own: own) == ["fd00::5"])
    }

    @Test func `a text that is neither an address nor a name is an error`() {
        // With an empty part it is never sent to a DNS server.
        #expect(throws: UnknownHost.self) { try RemoteAddresses.resolve("a..b") }
    }
}
