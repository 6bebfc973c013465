// The checks of `tern doctor` for the hosts of the development cluster. They run in the switch's network namespace.
import Glibc
import Operations
import Worker

struct HostHealth {
    var layout: Layout

    /// Whether the development cluster is running, judged by its network namespace, or on loopback by its processes.
    static func isRunning(_ layout: Layout) -> Bool {
        guard layout.isOnLoopback else { return Files.exists(layout.namespacePath(layout.switchNamespace)) }
        return ([Gateway.name] + layout.hosts.map(\.name)).contains {
            TrackedProcess(pidFile: layout.pidFile($0)).pid != nil
        }
    }

    func findings() throws -> [Finding] {
        // `binary` is needed only to start the gateway.
        let isGatewayRunning = Gateway(layout: layout, binary: "").runningPort != nil
        return try [isGatewayRunning ? Finding("gateway") : Finding("gateway", "it does not run", remedy: "tern up")]
            + layout.hosts.map(finding)
    }

    private func finding(_ host: Host) throws -> Finding {
        let subject = "host \(host.name)"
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
