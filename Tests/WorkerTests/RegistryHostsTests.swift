// `tern worker --registry-config`: what the file may hold, and which files of containerd it changes.
import API
import NetPKI
import NodeSetup
import System
import TestSupport
import Testing

@Suite struct RegistryHostsTests {
    private func hosts(_ text: String) throws -> RegistryHosts { try RegistryHosts(try YAML.parse(Array(text.utf8))) }

    @Test(arguments: [
        "[docker.io]", "../up: {mirrors: []}", "https://a.example: {mirrors: []}", "a.example: https://b.example",
        "a.example: {mirror: []}", "a.example: {mirrors: 'https://b'}", "a.example: {mirrors: [b.example]}",
        "a.example: {mirrors: ['https://b\"]']}", "a.example: {mirrors: ['https://b', 'https://b']}",
        "a.example: {ca: /etc/ca.crt}", "a.example: {mirrors: ['https://b:PORT']}",
        "a.example: {mirrors: ['https://b:500000']}", "a.example: {mirrors: ['https://[fd00::1:5000']}",
        "a.example: {mirrors: ['https://:5000']}"
    ])
    func `a mistake in the file is refused`(_ text: String) {
        #expect(throws: WorkerError.self) { try hosts(text) }
    }

    @Test func `files follow the settings, and a machine's own file wins and stays`() throws {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let pem: String = try CertificateAuthority.make(commonName: "registry").certificatePEM
        let mirrors: JSON = ["mirrors": ["https://second.example/cache", "http://[fd00::1]:5000"]]
        let settings = try RegistryHosts(["docker.io": mirrors, "own.example": mirrors, "b:5000": ["ca": .string(pem)]])
        try Files.makeDirectory("\(folder)/own.example")
        try Files.write("mine", to: "\(folder)/own.example/hosts.toml")
        #expect(try settings.install(in: folder) == ["own.example"])
        let urls: String = Shell.run("grep -o 'http[^\"]*' \(folder)/docker.io/hosts.toml")
        #expect(urls == "https://second.example/cache\nhttp://[fd00::1]:5000\n")
        #expect(try Files.text("\(folder)/b:5000/tern-ca.crt") == pem)
        #expect(try Files.text("\(folder)/b:5000/hosts.toml").contains("\nca = \"tern-ca.crt\"\n[host]\n"))

        #expect(try RegistryHosts().install(in: folder) == [])
        #expect(Shell.run("cd \(folder); grep -r '' .") == "./own.example/hosts.toml:mine\n")
    }
}
