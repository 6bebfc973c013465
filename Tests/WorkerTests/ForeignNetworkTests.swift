// Networks and plugins of others on a worker: the runtime's network file that several programs write, the folder with
// the plugins' programs, and what a worker removes once another program connects the pods.
import API
import KernelNetwork
import Logging
import NetworkAgents
import NodeSetup
import ServiceRules
import System
import Testing

struct ForeignNetworkTests {
    private func inFolder(_ body: (String) throws -> Void) throws {
        let folder = "/tmp/tern-foreign-\(UInt64.random(in: 0 ... .max))"
        defer { do { try Files.removeTree(folder) } catch { Issue.record(error) } }
        try Files.makeDirectory(folder)
        try body(folder)
    }

    private func fresh(_ ranges: String..., mtu: UInt32 = 1450) -> String {
        CNIConfiguration.text(podNetworks: ranges.compactMap { CIDR($0) }, mtu: mtu, dataDirectory: "/d")
    }

    private let logger = Logger(label: "test")

    // MARK: - The network file

    @Test func `plugins and fields of others stay when Tern's part of the network file changes`() throws {
        try inFolder { folder in
            let (file, path) = (CNIConfigurationFile(in: folder, logger: logger), "\(folder)/10-tern.conflist")
            try file.write(fresh("10.244.1.0/24"))
            // As Istio's installer adds its plugin, and an operator a field.
            var tree = try JSON.parse(try Files.text(path))
            let mesh: JSON = ["type": "istio-cni", "log_level": "info"]
            let plugins = tree["plugins"]?.elements ?? []
            var own = try #require(plugins.first)
            own["dns"] = ["nameservers": ["10.0.0.53"]]
            (tree["plugins"], tree["cniVersion"], tree["disableCheck"]) = (.array([own, mesh]), "1.0.0", true)
            try Files.write(tree.text, to: path)
            try file.write(fresh("10.244.1.0/24"))
            #expect(try Files.text(path) == tree.text, "without a change the file is not touched")
            try file.write(fresh("10.244.9.0/24", "fd00:10:244:9::/64", mtu: 1430))
            let changed = try JSON.parse(try Files.text(path))
            #expect(changed["cniVersion"] == "1.0.0" && changed["disableCheck"] == true)
            let after = changed["plugins"]?.elements ?? []
            #expect(after.map { $0["type"]?.string } == ["loopback", "tuning", "ptp", "istio-cni"])
            #expect(after.last == mesh && after[2]["dns"] == own["dns"] && after[2]["mtu"] == 1430)
            #expect(after[2]["ipam", "ranges"]?[0] == [["subnet": "10.244.9.0/24"]])
            try file.write(fresh("10.244.9.0/24"))
            let back = try JSON.parse(try Files.text(path))["plugins"]?.elements ?? []
            #expect(back.map { $0["type"]?.string } == ["ptp", "istio-cni"])
        }
    }

    @Test(arguments: ["", "{", "[]", "{\"plugins\": 3}", "{\"plugins\": [{\"type\": \"bridge\"}]}", "\u{0}"])
    func `a network file that cannot be changed is set aside`(_ text: String) throws {
        try inFolder { folder in
            let path = "\(folder)/10-tern.conflist"
            try Files.write(text, to: path)
            try CNIConfigurationFile(in: folder, logger: logger).write(fresh("10.244.1.0/24"))
            #expect(try Files.text(path) == fresh("10.244.1.0/24"))
            #expect(try Files.text("\(path).old") == text)
        }
    }

    @Test func `a worker that leaves removes its network file, and keeps what others added`() throws {
        try inFolder { folder in
            let (file, path) = (CNIConfigurationFile(in: folder, logger: logger), "\(folder)/10-tern.conflist")
            try file.remove()
            try file.write(fresh("10.244.1.0/24", "fd00:10:244:9::/64"))
            try file.remove()
            #expect(Files.names(in: folder) == [])
            try Files.write(#"{"plugins":[{"type":"ptp"},{"type":"istio-cni"}]}"#, to: path)
            try file.remove()
            #expect(Files.names(in: folder) == ["10-tern.conflist.old"])
        }
    }

    // MARK: - The plugins' programs

    @Test func `the distribution's plugins are found beside those of others, which stay`() throws {
        try inFolder { root in
            let (folder, sources) = ("\(root)/opt/cni/bin", ["\(root)/lib", "\(root)/libexec"])
            for (path, text) in [
                ("lib/ptp", "debian"), ("lib/bridge", "debian"), ("libexec/ptp", "fedora"), ("libexec/vlan", "fedora"),
                ("opt/cni/bin/bridge", "theirs"), ("opt/cni/bin/istio-cni", "theirs"), ("lib/README", "text")
            ] {
                try Files.makeDirectory(Files.parent(of: "\(root)/\(path)"))
                try Files.write(text, to: "\(root)/\(path)")
                if text != "text" { try Files.changeMode("\(root)/\(path)", 0o755) }
            }
            try Files.link("\(root)/lib/moved", at: "\(folder)/vlan")
            try Files.link("/nowhere/else", at: "\(folder)/theirs")
            let plugins = CNIPlugins(folder: folder, sources: sources)
            for _ in 0..<2 {
                #expect(plugins.linkIntoOneDirectory(logger) == folder)
                #expect(Files.names(in: folder) == [".tern", "bridge", "istio-cni", "ptp", "theirs", "vlan"])
            }
            #expect(try Files.text("\(folder)/ptp") == "debian" && Files.text("\(folder)/vlan") == "fedora")
            #expect(try Files.text("\(folder)/bridge") == "theirs" && Files.text("\(root)/lib/bridge") == "debian")
            #expect(Files.readLink("\(folder)/theirs") == "/nowhere/else")
            try Files.write("newer!", to: "\(root)/lib/ptp", mode: 0o755)
            _ = plugins.linkIntoOneDirectory(logger)
            // A pod that mounts only the folder has none of the distribution's files.
            try Files.removeTree("\(root)/lib")
            #expect(try Files.text("\(folder)/ptp") == "newer!")
        }
    }

    @Test(arguments: ["", "/ptp", "/host-local", "/loopback"])
    func `the version of the plugins differs until a removed one is linked again`(removed: String) throws {
        try inFolder { root in
            try Files.makeDirectory("\(root)/lib")
            for name in ["ptp", "host-local", "loopback"] {
                try Files.write(name, to: "\(root)/lib/\(name)", mode: 0o755)
            }
            let plugins = CNIPlugins(folder: "\(root)/bin", sources: ["\(root)/lib"])
            _ = plugins.linkIntoOneDirectory(logger)
            let complete = plugins.version
            let path = "\(root)/bin\(removed)"
            if removed.isEmpty { try Files.removeTree(path) } else { try Files.remove(path) }
            #expect(plugins.version != complete)
            #expect(plugins.linkIntoOneDirectory(logger) == "\(root)/bin")
            #expect(plugins.version == complete)
        }
    }

    @Test func `without a place for all plugins the distribution's are used`() throws {
        try inFolder { root in
            try Files.makeDirectory("\(root)/lib")
            try Files.write("", to: "\(root)/lib/ptp")
            try Files.write("", to: "\(root)/opt")
            let plugins = CNIPlugins(folder: "\(root)/opt/cni/bin", sources: ["\(root)/lib"])
            #expect(plugins.linkIntoOneDirectory(logger) == "\(root)/lib")
        }
    }

    // MARK: - Parts that others take over

    private func configuration() throws -> WorkerConfiguration {
        let network = try NodeNetwork(
            nodeIP: TestNode.address, clusterCIDR: "10.244.0.0/16", serviceAddress: "10.96.0.1",
            clusterDNS: "10.96.0.10")
        return WorkerConfiguration(name: "w1", network: network, dataDirectory: "/tmp", masters: [])
    }

    @Test(.enabled(if: canMakeNamespaces, "needs root and ip"), arguments: [OverlayBackend.vxlan, .hostGateway])
    func `a worker removes what another program does now, and nothing else`(_ former: OverlayBackend) throws {
        let node = try TestNode(pods: [])
        var configuration = try configuration()
        let range = try #require(CIDR("10.244.1.0/24"))
        let peers = [("w1", "10.244.1.0/24", TestNode.address), ("w2", "10.244.2.0/24", TestNode.outside)].compactMap {
            OverlayPeer(
                node: $0, podNetworks: [$1].compactMap { CIDR($0) }, addresses: [$2].compactMap { IPAddress($0) })
        }
        try inFolder { folder in
            func removeOwnSetup(_ configuration: WorkerConfiguration) throws -> String {
                let parts = ExternalNetworking(configuration, directory: folder, logger: logger)
                return try node.inside {
                    try parts.removeOwnSetup()
                    return try ["ip route", "ip -o link", "nft list tables"].map {
                        try Subprocess.run(["sh", "-c", $0])
                    }.joined()
                }
            }
            try node.inside {
                try Overlay(me: peers[0], backend: former).reconcile(peers)
                try Subprocess.run(["ip", "route", "add", "10.244.7.0/24", "via", TestNode.outside])
                try Subprocess.run(["ip", "link", "add", "flannel.1", "type", "vxlan", "id", "9", "dstport", "8472"])
                try NFTables().run(
                    NetworkAgent.masqueradeScript(range)
                        + ["tern-policies", "tern-proxy", "tern-node", "theirs"].map { "table ip \($0) {}\n" }.joined())
            }
            try CNIConfigurationFile(in: folder, logger: logger).write(fresh("10.244.1.0/24"))
            let untouched = try removeOwnSetup(configuration)
            for name in ["10.244.2.0/24", "tern-network", "tern-policies", "tern-proxy"] {
                #expect(untouched.contains(name))
            }
            (configuration.overlay, configuration.proxiesServices, configuration.enforcesPolicies) = (
                .foreign, false, false
            )
            #expect(ExternalNetworking(configuration, directory: folder, logger: logger).problem == nil)
            for _ in 0..<2 {
                let left = try removeOwnSetup(configuration)
                for name in ["10.244.2.0/24", "tern.1", "tern-network", "tern-policies", "tern-proxy"] {
                    #expect(!left.contains(name), "\(name)")
                }
                for name in ["10.244.7.0/24", "flannel.1", "tern-node", "theirs"] { #expect(left.contains(name)) }
            }
            #expect(Files.names(in: folder) == [])
            let parts = ExternalNetworking(configuration, directory: folder, logger: logger)
            #expect(parts.problem?.contains("--overlay none") == true)
            try Files.write("{}", to: "\(folder)/10-flannel.conflist")
            #expect(parts.problem == nil)
        }
    }
}
