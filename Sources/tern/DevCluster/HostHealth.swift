// The checks of `tern doctor` for the hosts of the development cluster. They run in the switch's network namespace.
import Glibc
import NodeSetup
import Operations
import System

package struct HostHealth {
    package var layout: Layout

    package init(layout: Layout) { self.layout = layout }

    /// Whether the development cluster is running, judged by its network namespace, or on loopback by its processes.
    package static func isRunning(_ layout: Layout) -> Bool {
        guard layout.isOnLoopback else { return Files.exists(layout.namespacePath(layout.switchNamespace)) }
        return ([Gateway.name] + layout.hosts.map(\.name)).contains {
            TrackedProcess(pidFile: layout.pidFile($0)).pid != nil
        }
    }

    package func findings() throws -> [Finding] {
        // `binary` is needed only to start the gateway.
        let isGatewayRunning = Gateway(layout: layout, binary: "").runningPort != nil
        return try [isGatewayRunning ? Finding("gateway") : Finding("gateway", "it does not run", remedy: "tern up")]
            + layout.hosts.map(finding)
    }

    /// A stopped master that is no member must not start with its store: two of them would serve their old cluster.
    /// `cluster` has a line for each member, if any has answered.
    package func advising(_ findings: [Finding], beside cluster: [Finding]) -> [Finding] {
        let former: [Host] = layout.masters.filter { host in !cluster.contains { $0.machine == .master(host.name) } }
        guard former.count < layout.masters.count else { return findings }
        return findings.map { (finding: Finding) -> Finding in
            guard let host = former.first(where: { finding.machine == .host($0.name) }),
                HostProcess(layout: layout, host: host).pid == nil, Files.exists("\(layout.data(host))/store")
            else { return finding }
            let store: String = ".tern/\(host.name)/store"
            return Finding(
                .host(host.name), "it does not run, and is no member any more",
                remedy: "mv -T --backup=numbered \(store) \(store).old && tern start \(host.name)")
        }
    }

    private func finding(_ host: Host) throws -> Finding {
        let subject: Finding.Machine = .host(host.name)
        let process = HostProcess(layout: layout, host: host)
        guard process.pid != nil else { return Finding(subject, "it does not run", remedy: "tern start \(host.name)") }
        if process.isFrozen { return Finding(subject, "it is frozen", remedy: "tern resume \(host.name)") }
        if layout.isOnLoopback { return Finding(subject) }
        // The host's port on the bridge has the host's name.
        let linkInfo = try Subprocess.run(["ip", "link", "show", host.name])
        // Extracts the link's flags, which stand between angle brackets: <BROADCAST,MULTICAST,UP,LOWER_UP>.
        let flags = linkInfo.split(whereSeparator: { "<>".contains($0) }).dropFirst().first ?? ""
        guard flags.split(separator: ",").contains("UP") else {
            return Finding(subject, "it is cut off the network", remedy: "tern heal")
        }
        return Finding(subject)
    }
}
