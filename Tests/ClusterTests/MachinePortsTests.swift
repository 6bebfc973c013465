// The commands and findings about ports that a firewall closes. `make test-install WHAT=five` runs them on machines.
import API
import Operations
import TestSupport
import Testing

struct MachinePortsTests {
    private let master = MachinePorts(of: ServiceFlags(.master, flags: ["--secure-port", "7443"]))

    @Test func `a service needs the ports that its settings name`() {
        #expect(master.ports == ["7443/tcp", "2379/tcp", "2380/tcp"])
        #expect(MachinePorts(of: ServiceFlags(.worker, flags: [])).ports == ["10250/tcp", "6454/tcp", "8472/udp"])
        #expect(
            MachinePorts(of: ServiceFlags(.worker, flags: ["--overlay", "host-gw"])).ports == ["10250/tcp", "6454/tcp"])
    }

    @Test func `ports that a rule names are left out of the command`() {
        #expect(master.unnamed(in: "ufw allow 2379:2380/tcp\nufw allow 17443/tcp").ports == ["7443/tcp"])
        #expect(master.unnamed(in: "  ports: 7443/tcp 2379-2380/tcp").ports.isEmpty)
    }

    @Test func `each firewall gets a command of its own, and an unknown one a sentence`() {
        let ports = MachinePorts(["8472/udp"])
        #expect(ports.openCommand(.ufw) == "ufw allow 8472/udp")
        #expect(
            ports.openCommand(.firewalld)
                == "firewall-cmd --permanent --add-port=8472/udp; firewall-cmd --add-port=8472/udp")
        #expect(ports.openCommand(nil) == "open 8472/udp in the firewall")
    }

    @Test func `only the kubelets of ready nodes are tried`() {
        func node(_ name: String, ready: String) -> JSON {
            [
                "metadata": ["name": .string(name)],
                "status": [
                    "conditions": [["type": "Ready", "status": .string(ready)]],
                    "addresses": [["type": "Hostname", "address": "w"], ["type": "InternalIP", "address": "10.0.0.4"]],
                    "daemonEndpoints": ["kubeletEndpoint": ["Port": 10250]]
                ]
            ]
        }
        let found = MachinePorts.kubelets(of: [node("w1", ready: "True"), node("w2", ready: "Unknown")])
        #expect(found.map { "\($0.node) \($0.host):\($0.port)" } == ["w1 10.0.0.4:10250"])
    }

    @Test func `a silent tunnel is reported with its pods and its port`() {
        #expect(MachinePorts.tunnel(silent: [], firewall: .ufw).trouble == nil)
        let finding = MachinePorts.tunnel(silent: CIDR.list("10.244.1.0/24") ?? [], firewall: .ufw)
        #expect(finding.trouble?.contains("10.244.1.0/24") == true)
        #expect(finding.remedy == "on every worker: ufw allow 8472/udp")
    }

    @Test func `a join that reaches no master names the port`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let (zeros, token) = (String(repeating: "0", count: 64), "abcdef.0123456789abcdef")
        let command = "tern join 10.99.0.1:6443 --token \(token) --ca-hash sha256:\(zeros) --identity-key \(zeros)"
        let output = cluster.follow(command[...], on: 2)
        #expect(output.contains("its firewall lets in TCP port 6443"), "\(output)")
    }
}
