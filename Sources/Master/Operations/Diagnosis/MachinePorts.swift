// The ports that a machine must open to its cluster, the firewall commands that open them, and the messages of
// `tern doctor` for an unreachable port. No I/O.
import API

package struct MachinePorts: Hashable, Sendable {
    /// The firewalls for which commands can be suggested.
    package enum Firewall: Sendable { case ufw, firewalld }

    /// The ports in the notation of ufw and firewalld: `6443/tcp`.
    package var ports: [String]

    package init(_ ports: [String]) { self.ports = ports }

    /// The ports without which a service with these settings does not work.
    package init(of settings: ServiceFlags) {
        guard settings.role == .master else {
            // A worker needs the ports of kubelet and node proxy, and that of the overlay if it is VXLAN.
            let overlay = (settings["--overlay"] ?? "vxlan") == "vxlan" ? [Self.vxlanPort] : []
            let encryption = settings.flags.contains("--\(MachineConfig.encryptionFlag)") ? [Self.wireGuardPort] : []
            ports = ["10250/tcp", "\(WorkerTrait.tunnelPort)/tcp"] + overlay + encryption
            return
        }
        // A master needs the ports of the API, of the store's clients and of the store's peers.
        ports = ["\(settings["--secure-port"] ?? "6443")/tcp", "\(settings["--store-port"] ?? "2379")/tcp", "2380/tcp"]
    }

    private static let vxlanPort = "8472/udp"
    private static let wireGuardPort: String = "8473/udp"

    /// The ports that do not appear in a firewall's rule list. A broader rule may still allow them.
    package func unnamed(in rules: String) -> MachinePorts {
        let numbers = Set(rules.split { !$0.isNumber })
        return MachinePorts(ports.filter { !numbers.contains($0.prefix(while: \.isNumber)) })
    }

    /// The command that opens the ports permanently. For an unknown firewall, the result is an instruction in words.
    package func openCommand(_ firewall: Firewall?) -> String {
        switch firewall {
        case .ufw: return ports.map { "ufw allow \($0)" }.joined(separator: "; ")
        case .firewalld:
            let flags = ports.map { "--add-port=\($0)" }.joined(separator: " ")
            return "firewall-cmd --permanent \(flags); firewall-cmd \(flags)"
        case nil: return "open \(ports.joined(separator: ", ")) in the firewall"
        }
    }

    /// The kubelets of the nodes that are ready.
    package static func kubelets(of nodes: [JSON]) -> [(node: String, host: String, port: Int)] {
        nodes.compactMap { node in
            let conditions = node["status", "conditions"]?.elements ?? []
            let addresses = node["status", "addresses"]?.elements ?? []
            guard conditions.contains(where: { $0["type"]?.string == "Ready" && $0["status"]?.string == "True" }),
                let host = addresses.first(where: { $0["type"]?.string == "InternalIP" })?["address"]?.string,
                let port = node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int, port > 0
            else { return nil }
            return (node.name, host, Int(port))
        }
    }

    /// The finding for a ready node whose kubelet a master cannot reach. `firewall` is the master's firewall, on the
    /// assumption that the node uses the same one.
    package static func unreached(node: String, port: Int, firewall: Firewall?) -> Finding {
        Finding(
            .node(node), "this master does not reach its port \(port): logs, exec and port-forward fail",
            remedy: "on \(node): " + MachinePorts(["\(port)/tcp"]).openCommand(firewall))
    }

    /// The finding about the overlay. `silent` has the pod ranges of the workers that do not answer through the tunnel.
    package static func tunnel(silent: [CIDR], firewall: Firewall?, isEncrypted: Bool = false) -> Finding {
        guard !silent.isEmpty else { return Finding("overlay") }
        let names = silent.prefix(Diagnosis.listedItemsMax).map(\.description).joined(separator: ", ")
        let overflowText =
            silent.count > Diagnosis.listedItemsMax ? " and \(silent.count - Diagnosis.listedItemsMax) more" : ""
        return Finding(
            "overlay",
            "pods of \(names)\(overflowText) are not reached: their worker is off, or a firewall drops the tunnel",
            remedy: "on every worker: "
                + MachinePorts([vxlanPort] + (isEncrypted ? [wireGuardPort] : [])).openCommand(firewall))
    }
}
