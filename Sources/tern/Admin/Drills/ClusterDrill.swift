// Fail-over tests on a running cluster. `DrillRun` has the clients and the checks; this file has the faults, and the
// conditions under which they may strike.
import API
import APIClient
import ChaosCore
import Drill
import Health
import Identity
import Logging
import Machine
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import NodeTrials
import Operations
import Polling
import Program

package struct ClusterDrill: Sendable {
    /// The node becomes NotReady, and is back before its pods are evicted or fenced.
    private static let workerSeconds: Int = 12
    private static let mastersMin: Int = 3
    private static let healSeconds: Int = 120
    /// The holder of the shared address is frozen at least so long, which is time enough for the address to move.
    private static let holderSecondsMin: Int = 5

    private struct Fault {
        let name: String
        /// nil: leadership moves.
        var action: MachineControl.Action?
        /// nil: the master that leads at that time.
        var member: MemberVersion?
        var seconds: Int = 1
        /// It strikes the master that holds the shared address at that time, and not the leader.
        var movesAddress: Bool = false

        var restarts: Bool { action == .restart || action == .kill }
    }

    /// The worker whose machine is also taken off the network.
    package var worker: String?
    /// How long the leader is frozen or cut off.
    package var faultSeconds: Int = 5
    /// The longest pause of writes that passes.
    package var pauseMillisecondsMax: Int = 4000
    /// The checks of the user's application, and how long each may fail under one fault.
    package var probes: [ApplicationProbe] = []
    package var outageMillisecondsMax: Int = 4000
    package var printsSteps: Bool = true
    /// Any image that every worker has.
    private let image: String

    package init(image: String) { self.image = image }

    /// Throws only before the first fault.
    package func run(on target: ClusterTarget, consent: Consent) async throws -> DrillReport {
        let machines = try await ClusterMachines(target)
        let (masters, workers) = try await Repetition.answer { try await members(onceWhole: machines) }
        guard masters.count >= Self.mastersMin else {
            throw CommandFailure("a drill needs three masters: this cluster has \(masters.count), and would stop")
        }
        let address: String? = try await Repetition.answer {
            try await machines.connection.controlPlaneNames().sharedAddress?.description
        }
        let faults: [Fault] = try faults(masters, workers, hasAddress: address != nil)
        let places: [Canary.Place] = try await survey(masters + workers, machines)
        for master in masters { try await machines.requireNoUpgrade(of: master) }
        let subject = DrillReport.Subject(
            masters: masters.map { ($0.name, $0.host) },
            authority: try NodeJoin.hash(ofAuthority: machines.connection.authorityPEM),
            versions: masters.compactMap(Self.program), sharedAddress: address)
        let lines: [String] = faults.map { "\n  \($0.name)\($0.member.map { " (\($0.name))" } ?? "")" }
        try consent.obtain("The drill will, one after the other:\(lines.joined())")
        for probe in probes { try await probe.requireWorking() }
        return try await Signals.cancelling {
            let (record, steps) = try await machines.holdTurn(.drill, reason: "tern drill") { turn in
                // Each fault ends by a timer, so a drill leaves nothing unfinished.
                turn.leave(unfinished: false)
                return try await perform(faults, masters, places, address, machines, turn)
            }
            return DrillReport(subject, record, steps)
        }
    }

    /// The members as one look finds them. Throws unless that same look finds the cluster whole, or too small for a
    /// drill: a master that did not answer would have no version.
    private func members(
        onceWhole machines: ClusterMachines
    ) async throws -> (masters: [MemberVersion], workers: [MemberVersion]) {
        let facts: [MasterFacts] = try await machines.connection.masterFacts(identity: machines.identity)
        let masters: [MemberVersion] = facts.map { MemberVersion(master: $0, isLeader: false) }
        guard masters.count >= Self.mastersMin else { return (masters, []) }
        let nodes: [JSON] = try await machines.connection.client.list(.nodes, namespace: nil, ListOptions()).items
        let untold: String? = facts.first { $0.version == nil }.map { "master \($0.name) does not tell its version" }
        if let trouble = machines.troubles(facts, nodes).first?.line ?? untold {
            throw CommandFailure("the cluster could not bear a fault now: \(trouble)")
        }
        return (masters.sorted { $0.name < $1.name }, nodes.filter { !$0.isStockNode }.map { MemberVersion(node: $0) })
    }

    private func facts(
        of member: MemberVersion, _ machines: ClusterMachines, withInstalled: Bool = false
    ) async throws -> JSON? {
        try await Repetition.answer { try await machines.facts(of: member, withInstalled: withInstalled) }
    }

    private static func program(of master: MemberVersion) -> String? {
        master.version.map { UpgradePlan.name($0, master.build) }
    }

    private func faults(_ masters: [MemberVersion], _ workers: [MemberVersion], hasAddress: Bool) throws -> [Fault] {
        var faults: [Fault] =
            [Fault(name: "move leadership")]
            + masters.map { Fault(name: "restart a master", action: .restart, member: $0) }
        faults += [
            Fault(name: "kill the leader", action: .kill),
            Fault(name: "freeze the leader", action: .freeze, seconds: faultSeconds),
            Fault(name: "cut off the leader", action: .cutOff, seconds: faultSeconds)
        ]
        if hasAddress {
            let seconds: Int = max(faultSeconds, Self.holderSecondsMin)
            faults.append(Fault(name: "freeze address holder", action: .freeze, seconds: seconds, movesAddress: true))
        }
        guard let worker else { return faults }
        guard let member = workers.first(where: { $0.name == worker }) else {
            throw CommandFailure("the cluster has no Tern worker '\(worker)'")
        }
        guard workers.count > 1 else { throw CommandFailure("\(worker) is the only worker: nothing would serve") }
        guard try !MachineAddress.isLocal(member.host) else {
            throw CommandFailure("\(worker) is this machine: run the drill on another master")
        }
        return faults + [Fault(name: "cut off a worker", action: .cutOff, member: member, seconds: Self.workerSeconds)]
    }

    /// Throws unless every target takes faults. Returns where the canary runs.
    private func survey(_ members: [MemberVersion], _ machines: ClusterMachines) async throws -> [Canary.Place] {
        var places: [Canary.Place] = []
        for member in members {
            let subject: String = "\(member.role.rawValue) \(member.name)"
            guard let facts = try await self.facts(of: member, machines) else {
                throw CommandFailure("\(subject) runs a build without drills: tern upgrade plan")
            }
            if facts["drills"] != true, member.role == .master || member.name == worker {
                throw CommandFailure("\(subject) runs with --no-drills")
            }
            guard member.role == .worker else { continue }
            places.append(
                Canary.Place(
                    node: member.name, program: facts["program"]?.string ?? "",
                    libraries: facts["libraries"]?.elements.compactMap(\.string) ?? []))
        }
        return places
    }

    private func perform(
        _ faults: [Fault], _ masters: [MemberVersion], _ places: [Canary.Place], _ address: String?,
        _ machines: ClusterMachines, _ turn: Rollout
    ) async throws -> (RunRecord, [DrillStep]) {
        let tls: ClientTLS = try ClusterIdentity(existing: machines.identity).administratorTLS()
        let shared: AddressClient? = address.map { Self.addressClient($0, port: masters[0].port, tls) }
        let balancer: Balancer = Self.balancer(masters, tls)
        defer { withExtendedLifetime(balancer) {} }
        let port: Int = try await balancer.listen(host: "127.0.0.1", port: 0)
        let run: DrillRun = try await DrillRun(
            pauseMax: pauseMillisecondsMax, masters: masters.count, address: shared
        ) {
            try ClusterConnection(identity: machines.identity, servers: ["127.0.0.1:\(port)"]).client
        }
        var obstacle: String?
        var stage: String = "start the test pods"
        do {
            try await run.start(at: places, image: image)
            run.watch(probes, outageMax: outageMillisecondsMax)
            if printsSteps { printLine(DrillStep.heading(hasAddress: address != nil, hasProbes: !probes.isEmpty)) }
            for fault in faults {
                stage = fault.name
                let step: DrillStep = try await strike(fault, masters, machines, run, turn)
                if printsSteps { printLine(step.line) }
                if step.endsDrill { break }
            }
        } catch { obstacle = Task.isCancelled ? "it was interrupted" : "at '\(stage)': \(error)" }
        let command: String = (["tern"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
        let record: RunRecord = await run.judge(command: command, obstacle: obstacle)
        do { try await run.close() } catch {
            printError("the cluster removes the Job kube-system/\(Canary.name) later: \(error)")
        }
        return (record, run.steps)
    }

    private func strike(
        _ fault: Fault, _ masters: [MemberVersion], _ machines: ClusterMachines, _ run: DrillRun, _ turn: Rollout
    ) async throws -> DrillStep {
        if let trouble = try await machines.waitUntilWhole(seconds: Self.healSeconds) {
            throw CommandFailure("the cluster could not bear the next fault: \(trouble)")
        }
        let member: MemberVersion = try await target(of: fault, masters, machines, run)
        try await turn.move(to: member.name, stopsMaster: true)
        // A package may have been installed since the drill began.
        if fault.restarts { try await machines.requireNoUpgrade(of: member) }
        let start: JSON? = try await facts(of: member, machines)?["start"]
        return try await run.strike(
            fault.name, member.name, touchesWorkers: member.role == .worker, movesAddress: fault.movesAddress
        ) {
            if let action = fault.action {
                try await machines.ask(member, to: action, seconds: fault.seconds)
            } else {
                try await moveLeadership(from: member, machines)
            }
            try await Task.sleep(for: .milliseconds(1000 * fault.seconds + 300))
        } heal: {
            let hasRestarted = try await Wait(seconds: Self.healSeconds, every: .milliseconds(500)).until {
                guard fault.restarts else { return true }
                do { return try await machines.facts(of: member)?["start"] != start } catch {
                    return false
                }
            }
            guard hasRestarted else { return "\(member.name) has not restarted" }
            if let trouble = try await machines.waitUntilWhole(seconds: Self.healSeconds) { return trouble }
            guard fault.action != nil else { return nil }
            return try await facts(of: member, machines)?["failure"]?.string.map { "the fault did not strike: \($0)" }
        }
    }

    private func target(
        of fault: Fault, _ masters: [MemberVersion], _ machines: ClusterMachines, _ run: DrillRun
    ) async throws -> MemberVersion {
        if let named = fault.member { return named }
        guard fault.movesAddress else { return try await leader(among: masters, machines) }
        let name: String? = try await run.addressHolder()
        guard let holder = masters.first(where: { $0.name == name }) else {
            throw CommandFailure("the shared address leads to no master of this cluster")
        }
        return holder
    }

    private func leader(among masters: [MemberVersion], _ machines: ClusterMachines) async throws -> MemberVersion {
        try await Repetition.answer {
            let name: String? = try await machines.connection.fetchJSON("/tern/status", "its state")["leader"]?.string
            guard let leader = masters.first(where: { $0.name == name }) else {
                throw CommandFailure("no master leads")
            }
            return leader
        }
    }

    /// A successor on a busy machine can miss its turn.
    private func moveLeadership(from member: MemberVersion, _ machines: ClusterMachines, attempts: Int = 3) async throws
    {
        do { _ = try await machines.send("POST", "/tern/transfer", to: member) } catch  where attempts > 1 {
            printError("trying again: \(error)")
            try await Task.sleep(for: .seconds(1))
            try await moveLeadership(from: member, machines, attempts: attempts - 1)
        }
    }

    private static var logger: Logger { Logger(label: "tern.drill") { _ in SwiftLogNoOpLogHandler() } }

    /// The clients reach the masters as workers and pods do.
    private static func balancer(_ masters: [MemberVersion], _ tls: ClientTLS) -> Balancer {
        let group: MultiThreadedEventLoopGroup = .singleton
        let probe: TermProbe = TermProbe(
            HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger))
        return Balancer(
            backends: masters.map { Backend(host: $0.host, port: $0.port) }, listenGroup: group,
            probe: probe.check(_:within:), logger: logger)
    }

    private static func addressClient(_ address: String, port: Int, _ tls: ClientTLS) -> AddressClient {
        AddressClient(address: address) {
            var configuration = RESTClientConfiguration(servers: ["https://\(address.bracketed):\(port)"], tls: tls)
            configuration.timeout = .seconds(5)
            return try RESTClient(configuration, group: MultiThreadedEventLoopGroup.singleton, logger: logger)
        }
    }
}
