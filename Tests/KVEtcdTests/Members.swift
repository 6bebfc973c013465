// Members of one cluster as users run them, each a `tern kv` in a process of its own with its own folder on loopback,
// and the operators' commands for them.
import Glibc
import TestSupport

final class Members {
    static var isPossible: Bool { Shell.has("etcdctl") && TernProgram.knows("restore", of: "snapshot") }

    let folder: String
    let names: [String]
    /// Precedes the commands that use the network, for example to enter a namespace.
    var prefix = ""
    private var ports: [String: (client: Int, peer: Int)] = [:]
    private var processes: [String: ChildProcess] = [:]

    init(_ names: [String]) {
        folder = Shell.temporaryDirectory()
        self.names = names
        for name in names { findPorts(name) }
    }

    /// After a failed test the processes still run.
    deinit { end() }

    func findPorts(_ name: String) { ports[name] = (FreePort.take(), FreePort.take()) }

    func client(_ name: String) -> String { "http://127.0.0.1:\(ports[name]?.client ?? 0)" }
    func peer(_ name: String) -> String { "http://127.0.0.1:\(ports[name]?.peer ?? 0)" }
    func data(_ name: String) -> String { "\(folder)/\(name)" }
    func log(_ name: String) -> String { Shell.run("cat \(folder)/\(name).log") }
    func cluster(_ names: [String]) -> String { names.map { "\($0)=\(peer($0))" }.joined(separator: ",") }

    /// `with`: the members in its flags; by default all.
    func start(_ name: String, data: String? = nil, with others: [String]? = nil, _ flags: String = "") {
        let command = [
            "\(prefix)\(TernProgram.command) kv --name \(name) --data-dir \(data ?? self.data(name))",
            "--listen-client-urls \(client(name)) --advertise-client-urls \(client(name))",
            "--listen-peer-urls \(peer(name)) --initial-advertise-peer-urls \(peer(name))",
            "--initial-cluster \(cluster(others ?? names)) \(flags)"
        ].joined(separator: " ")
        processes[name] = ChildProcess(command, in: folder, log: "\(name).log")
    }

    func kill(_ name: String, _ signal: String = "TERM") {
        processes.removeValue(forKey: name)?.end(signal)
    }

    /// For signals after which the process lives on.
    func signal(_ name: String, _ signal: String) { processes[name]?.signal(signal) }

    /// Whether its process has ended, also by itself.
    func hasEnded(_ name: String) -> Bool { processes[name]?.isGone ?? true }

    func end() {
        for name in processes.keys.sorted() { kill(name, "KILL") }
        Shell.remove(folder)
    }

    /// Whether the member answers requests, with or without a leader.
    func isUp(_ name: String) -> Bool { Shell.run("curl -s -m 5 \(client(name))/version").contains("etcdserver") }

    /// Whether the member answers a linearizable read.
    func isServing(_ name: String) -> Bool {
        Shell.succeeds(
            "\(prefix)etcdctl --endpoints=\(client(name)) --command-timeout=5s get serving",
            environment: ["ETCDCTL_API": "3"])
    }

    /// Whether each member lists the client URLs of all. A new cluster serves before its directory has every member,
    /// and a member that is killed by then does not know who took part.
    var knowEachOther: Bool {
        names.allSatisfy { name in
            let listed = "etcdctl --endpoints=\(client(name)) --command-timeout=5s member list"
            let patterns = names.map { "-e \(client($0))" }.joined(separator: " ")
            return Shell.succeeds(
                "[ $(\(listed) | grep -cF \(patterns)) = \(names.count) ]", environment: ["ETCDCTL_API": "3"])
        }
    }

    func etcdctl(_ name: String, _ arguments: String) -> String {
        let patience = arguments.contains("--command-timeout") ? "" : "--command-timeout=60s"
        return Shell.run(
            "\(prefix)timeout 60 etcdctl --endpoints=\(client(name)) \(patience) \(arguments)",
            environment: ["ETCDCTL_API": "3"])
    }

    /// Runs a command of the program in the common folder; returns its output, and its exit code unless that is 0.
    func tern(_ arguments: String) -> String {
        Shell.run("cd \(folder) && \(prefix)\(TernProgram.command) \(arguments)")
    }

    /// The members' IDs by name, as one member lists them.
    func numbers(_ name: String) -> [String: String] {
        var found: [String: String] = [:]
        for line in tern("member list --endpoint \(client(name))").split(separator: "\n") {
            let columns = line.split(separator: "\t", omittingEmptySubsequences: false)
            if columns.count >= 4 { found[String(columns[1])] = String(columns[0]) }
        }
        return found
    }
}
