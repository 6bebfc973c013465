// The names by which clients reach all masters together: the rules for them, and a master that shows them.
import API
import Controllers
import MasterSetup
import NetPKI
import Operations
import Serving
import TestSupport
import Testing

@Suite struct ControlPlaneNameTests {
    @Test(arguments: [
        ("lb.example.com", "lb.example.com:6443"), ("lb:443", "lb:443"), ("192.0.2.7", "192.0.2.7:6443"),
        ("192.0.2.7:8443", "192.0.2.7:8443"), ("2001:db8::7", "[2001:db8::7]:6443"),
        ("[2001:db8::7]:443", "[2001:db8::7]:443")
    ])
    func `an endpoint has a host and a port`(_ text: String, _ endpoint: String) throws {
        var names = ControlPlaneNames()
        try names.use(endpoint: text)
        #expect(names.endpoint == endpoint)
        #expect(names.dnsNames.count + names.addresses.count == 1)
        #expect(ControlPlaneNames(names.configMap) == names)
        try names.use(endpoint: "")
        #expect(names == ControlPlaneNames())
    }

    @Test(arguments: [
        "lb:0", "lb:65536", "lb:x", ":6443", "LB.example.com", "lb_1", "*.example.com", "https://lb.example.com",
        "lb.example.com/", "a b", "-a", "[lb]:443"
    ])
    func `an endpoint that kubeadm refuses is refused`(_ text: String) {
        var names = ControlPlaneNames()
        #expect(throws: ControlPlaneNameError.self) { try names.use(endpoint: text) }
    }

    @Test func `further names are addresses, names and wildcards`() throws {
        var names = ControlPlaneNames()
        try names.use(extraNames: ["a.example.com,192.0.2.7", "*.example.com", "2001:db8:0::7"])
        #expect(names.dnsNames == ["a.example.com", "*.example.com"])
        #expect(names.addresses == ["192.0.2.7", "2001:db8::7"])
        #expect(ControlPlaneNames(names.configMap) == names)
        for wrong in ["a_b", "A", "*", "*.", "a.*.b", "a:443"] {
            #expect(throws: ControlPlaneNameError.self, "\(wrong)") { try names.use(extraNames: [wrong]) }
        }
        #expect(names.dnsNames.count == 2)
        let edited: JSON = ["data": ["controlPlaneEndpoint": "a b", "certSANs": "x_y, b.example.com"]]
        #expect(ControlPlaneNames(edited).dnsNames == ["b.example.com"])
        // Clients refuse a certificate that is too long.
        let many = (0...ControlPlaneNames.extraNamesMax).map { "n\($0)" }
        #expect(throws: ControlPlaneNameError.self) { try names.use(extraNames: many) }
        let long: JSON = ["data": ["certSANs": .string(many.joined(separator: ","))]]
        #expect(ControlPlaneNames(long).dnsNames == many.dropLast())
    }

    @Test func `no kubelet serves under a name or an address of the masters' load balancer`() throws {
        var names = ControlPlaneNames()
        try names.use(endpoint: "lb.example.com")
        try names.use(extraNames: ["192.0.2.7"])
        let taken = TakenNames(
            masters: [],
            MasterConfiguration(
                name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11",
                initialCluster: []), names)
        #expect(taken.names.contains("lb.example.com"))
        #expect(taken.shared == ["192.0.2.7"])
    }
}

@Suite(.enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"))
struct ControlPlaneEndpointTests {
    @Test func `masters show the cluster's names, and printed commands and kubeconfigs lead to its endpoint`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let names = "--control-plane-endpoint lb.example.com:6443 --tls-san 192.0.2.7"
        let first = "init --name m1 --advertise-address 10.99.0.1"
        #expect(cluster.tern(1, "\(first) --tls-san a_b @").contains("'a_b' must be a valid IP address"))
        let setUp = cluster.tern(1, "\(first) \(names) @")
        #expect(setUp.contains("repeat 'tern init \(names)'"), "\(setUp)")
        cluster.start(1)
        let printed = cluster.tern(1, "\(first) \(names) @")
        let joins = printed.split(separator: "\n").filter { $0.hasPrefix("  tern join ") }
        #expect(joins.count == 2 && joins.allSatisfy { $0.contains("join lb.example.com:6443 ") }, "\(printed)")
        let authority = "--cacert \(cluster.folder)/1/data/pki/ca.crt"
        func isReached(_ machine: Int, _ host: String) -> Bool {
            let place = "--connect-to \(host):6443:10.99.0.\(machine):6443"
            return Shell.succeeds(cluster.inside("curl -sf \(authority) \(place) https://\(host):6443/livez"))
        }
        #expect(isReached(1, "lb.example.com") && isReached(1, "192.0.2.7"), "\(cluster.log(1))")
        let kubeconfig = "kubeconfig --pki-dir \(cluster.folder)/1/data/pki"
        #expect(cluster.tern(1, kubeconfig).contains("server: https://lb.example.com:6443"))
        let own = "https://10.99.0.1:6443"
        #expect(cluster.tern(1, "\(kubeconfig) --server \(own)").contains("server: \(own)"))

        // A further master knows the names from its store, and each learns of a change.
        cluster.stop(1)
        _ = Shell.run(
            "sed -i 's/_OPTIONS=\"\"/_OPTIONS=\"--bind-address 10.99.0.1\"/' \(cluster.folder)/1/etc/master.env")
        cluster.start(1)
        #expect(isReached(1, "lb.example.com"), "\(cluster.log(1))")
        let join = joins[0].dropFirst(2).replacing("lb.example.com", with: "10.99.0.1")
        #expect(cluster.follow(join[...], on: 2).contains("Start the master as root"))
        cluster.start(2)
        #expect(cluster.hasVoters(2), "\(cluster.log(2))")
        #expect(isReached(2, "lb.example.com"), "\(cluster.log(2))")
        _ = cluster.tern(1, "\(first) --tls-san other.example.com @")
        #expect(isReached(1, "other.example.com") && isReached(2, "other.example.com"), "\(cluster.log(2))")
        #expect(isReached(2, "lb.example.com"))
    }
}
