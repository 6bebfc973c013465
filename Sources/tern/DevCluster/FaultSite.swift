// The one implementation of the faults of a development cluster's hosts. Each kind is an `Injection` on one host; only
// a `FaultKeeper` carries it out. Whether the cluster is whole afterwards is the question of the command that asked.
import ChaosCore
import LocalHosts
import Program
import System

/// The steps of one fault. Each returns once it has taken effect.
struct Injection {
    var strike: () async throws -> Void
    /// Runs again and again while the fault lasts.
    var sustain: () throws -> Void = {}
    /// It must also work after a strike that stopped half-way, and in another process than the strike's.
    var heal: () throws -> Void = {}
}

/// The host that a fault strikes.
struct FaultSite {
    let cluster: Cluster
    let host: Host
    let fault: TimedFault
    /// Decides whatever a fault chooses itself.
    let seed: UInt64

    var layout: Layout { cluster.layout }
    var process: HostProcess { HostProcess(layout: layout, host: host) }

    /// `fault` names a host, or a role that needs none.
    static func injection(_ fault: TimedFault, _ cluster: Cluster, seed: UInt64) -> Injection {
        guard let choice = fault.choice else { preconditionFailure("\(fault) targets no host") }
        guard let host = cluster.layout.host(of: choice) else {
            return choice.kind == .leadership ? cluster.leadershipMove : cluster.balancerFault(choice.kind)
        }
        return FaultSite(cluster: cluster, host: host, fault: fault, seed: seed).injection(choice.kind)
    }

    private func injection(_ kind: FaultKind) -> Injection {
        switch kind {
        case .kill: Injection(strike: { process.kill() }, heal: start)
        case .power: powerCut
        case .pause: Injection(strike: { try process.setFrozen(true) }, heal: thaw)
        case .restart: restart
        case .leadership: cluster.leadershipMove
        case .isolate, .clusterCable: cable(host.name)
        case .publicCable: cable(FaultTools.publicPort(host.name))
        case .deaf: filter(kind, incoming: "drop")
        case .mute: filter(kind, outgoing: "drop")
        case .partition: partition
        // A master sends its messages on connections that it has dialled, so the other direction keeps working.
        case .cutOutgoing: filter(kind, outgoing: "tcp dport \(layout.peerPort) drop")
        case .cutIncoming: filter(kind, incoming: "tcp dport \(layout.peerPort) drop")
        case .tunnel: filter(kind, device: "tern.1", incoming: "drop")
        case .loss: wire(["--loss", "20"])
        case .delay: wire(["--delay", "50", "--jitter", "20"])
        case .far: wire(["--delay", "100"])
        case .slowDisk: slowDisk(milliseconds: [200])
        case .longSyncs: slowDisk(milliseconds: [300, 700, 1500])
        case .hungDisk: hungDisk
        case .fullDisk: fullDisk
        case .corrupt: corruption
        case .clock: clockStep
        case .certificate: expiredCertificate
        case .member: memberChange
        case .runtime: Injection(strike: { try signalRuntime("KILL") })
        case .hungRuntime: runtimeHang
        case .forwarding: damage(.forwarding)
        case .device: damage(.device)
        case .routes: damage(.routes)
        case .flushedRules: damage(.flushedRules)
        case .staleRules: damage(.staleRules)
        case .sandboxImage: damage(.sandboxImage)
        }
    }

    func start() throws { try cluster.startHost(host) }

    private func thaw() throws { if process.pid != nil { try process.setFrozen(false) } }

    /// Runs lines of shell inside the host, which must run.
    func shell(_ script: String) throws { try Self.run(try process.entering(["sh", "-ec", script])) }

    /// Runs a program in a network namespace, whose host need not run.
    func run(inNetwork namespace: String, _ words: [String]) throws {
        try Self.run(["nsenter", "--net=\(layout.namespacePath(namespace))", "--"] + words)
    }

    /// A failure shows the program's output, and not its script.
    static func run(_ words: [String]) throws {
        let result = try Subprocess.attempt(words, environment: ["PATH": HostScript.searchPath])
        guard result.status != 0 else { return }
        throw CommandFailure(result.output.isEmpty ? "a step ended with status \(result.status)" : result.output)
    }
}

extension Layout {
    var faultHosts: FaultHosts { FaultHosts(masters: masters.map(\.name), workers: workers.map(\.name)) }
    /// The claims of the faults that act now, and the files of the masters' small disks.
    var faults: String { "\(root)/faults" }
    /// While it exists, masters start with clocks of their own.
    var ownClocksFile: String { "\(faults)/own-clocks" }

    func host(of choice: FaultChoice) -> Host? {
        if case .host(let name) = choice.target { host(name) } else { nil }
    }
}
