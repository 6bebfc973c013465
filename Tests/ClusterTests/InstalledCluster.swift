// Machines that are set up as an operator does it: `tern init`, `tern join`, and masters that run with the settings
// which these wrote. All stand in one network namespace of their own, each with an address, and without systemd.
import Glibc
import TestSupport

final class InstalledCluster {
    let folder = Shell.temporaryDirectory()
    private let holder: ChildProcess
    private let process: String
    private var masters: [Int: ChildProcess] = [:]

    init() {
        let addresses = (1...3).map { "ip addr add 10.99.0.\($0)/24 dev lo" }.joined(separator: "; ")
        let inside = "mount -t tmpfs tmpfs /run; ip link set lo up; \(addresses); echo $$ > holder; exec sleep 900"
        holder = ChildProcess("unshare -nm --propagation private sh -c '\(inside)'", in: folder, log: "holder.log")
        _ = Shell.succeeds("[ -s \(folder)/holder ]")
        process = Shell.run("cat \(folder)/holder").filter(\.isNumber)
    }

    /// Ends every process and removes every file.
    func remove() {
        for master in masters.values { master.end() }
        holder.end("KILL")
        Shell.remove(folder)
    }

    /// The command on the machines' network. Programs in `bin` of the folder come before the machine's.
    func inside(_ command: String) -> String {
        "nsenter -t \(process) -n -m env KUBECONFIG=\(folder)/1/etc/kubeconfig PATH=\(folder)/bin:\"$PATH\" \(command)"
    }

    /// What a command prints on the machines' network.
    func run(_ command: String) -> String { Shell.run(inside(command)) }

    /// `tern`, with the directories of one machine.
    func tern(_ machine: Int, _ words: String) -> String {
        run("\(TernProgram.command) \(words)".replacing("@", with: places(machine)))
    }

    func places(_ machine: Int) -> String {
        "--data-dir \(folder)/\(machine)/data --config-dir \(folder)/\(machine)/etc"
    }

    /// A command that another machine printed, as a third one runs it.
    func follow(_ command: Substring, on machine: Int, _ more: String = "") -> String {
        let words = command.split(separator: " ").dropFirst().joined(separator: " ")
        let own = "--name m\(machine) --advertise-address 10.99.0.\(machine)"
        return tern(machine, "\(words) \(own) \(more) @ -- --bind-address 10.99.0.\(machine)")
    }

    func start(_ machine: Int) {
        let settings = "\(folder)/\(machine)/etc/master.env"
        let command = "exec \(TernProgram.command) master $TERN_MASTER_FLAGS $TERN_MASTER_OPTIONS"
        masters[machine] = ChildProcess(
            "exec " + inside("sh -ac '. \(settings); \(command)'"), in: folder, log: "m\(machine).log")
    }

    func stop(_ machine: Int, _ signal: String = "TERM") { masters.removeValue(forKey: machine)?.end(signal) }

    func log(_ machine: Int) -> String { masters[machine]?.log ?? "" }

    /// Voters as one master knows them, once there are so many.
    func hasVoters(_ count: Int) -> Bool {
        let options = "--endpoint https://10.99.0.1:2379 --pki-dir \(folder)/1/data/pki"
        return Shell.succeeds(
            "[ $(\(inside("\(TernProgram.command) member list \(options)")) | grep -c voter) = \(count) ]")
    }
}
