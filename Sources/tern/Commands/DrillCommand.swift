// `tern drill`: fail-over tests on an installed cluster. `DrillRun` has the clients and the checks; this file has the
// faults, and the conditions under which they may strike.
import API
import APIClient
import ArgumentParser
import ChaosCore
import Drill
import Glibc
import Logging
import Master
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Operations
import Worker

struct DrillCommand: AsyncParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "drill", abstract: "Test that this cluster survives the failure of a master.",
        discussion: """
            Run it on a master. While test clients work, it moves leadership, restarts each master, and kills, \
            freezes and cuts off the leader. Each fault ends by a timer on its machine. Exits with 1 unless all passed.
            """)

    @Flag(help: "Do not ask for a confirmation.") var yes: Bool = false
    @Option(help: "Also take this worker's machine off the network for 12 s.") var worker: String?
    @Option(help: "How long the leader is frozen or cut off.") var faultTime: DurationArgument = DurationArgument(
        seconds: 5)
    @Option(help: "The longest pause of writes that passes.") var pauseMax: DurationArgument = DurationArgument(
        seconds: 4)
    @Option(help: "Any image that every worker has; the test pods run nothing of it.") var image: String = PauseImage
        .reference
    @Option(help: "Write a page with the timeline to this file.") var report: String?
    @Option(name: .shortAndLong, help: "The form of the results.") var output: DoctorCommand.Output = .text
    @OptionGroup var access: ClusterAccess

    /// The node becomes NotReady, and is back before its pods are evicted or fenced.
    private static let workerSeconds: Int = 12
    private static let healSeconds: Int = 120

    private struct Fault {
        let name: String
        /// nil: leadership moves.
        var action: MachineControl.Action?
        /// nil: the master that leads at that time.
        var member: MemberVersion?
        var seconds: Int = 1
    }

    func validate() throws {
        guard (1...MachineControl.secondsMax).contains(faultTime.seconds), pauseMax.milliseconds > 0 else {
            throw ValidationError("--fault-time is from 1s to \(MachineControl.secondsMax)s, and --pause-max above 0")
        }
    }

    func run() async throws {
        let machines: ClusterMachines = try connect()
        let facts: [MasterFacts] = try await machines.connection.masterFacts(identity: machines.identity)
        let masters: [MemberVersion] = facts.map { MemberVersion(master: $0, isLeader: false) }.sorted {
            $0.name < $1.name
        }
        guard masters.count >= 3 else {
            throw CommandFailure("a drill needs three masters: this cluster has \(masters.count), and would stop")
        }
        if let trouble = try await machines.waitUntilWhole(seconds: 10) {
            throw CommandFailure("the cluster could not bear a fault now: \(trouble)")
        }
        let nodes: [JSON] = try await machines.connection.client.list(.nodes, namespace: nil, ListOptions()).items
        let workers: [MemberVersion] = nodes.filter { !$0.isStockNode }.map { MemberVersion(node: $0) }
        let faults: [Fault] = try faults(masters, workers)
        let places: [Canary.Place] = try await survey(masters + workers, machines)
        if let report { try Files.writeInPlace([], to: report) }
        try confirm(faults)
        Signals.installHandlers()
        let drill: Task<Bool, any Error> = Task { try await perform(faults, masters, places, machines) }
        Task {
            await Signals.wait()
            for number in [SIGINT, SIGTERM] { signal(number, SIG_DFL) }
            drill.cancel()
        }
        guard try await drill.value else { throw ExitCode(1) }
    }

    private func connect() throws -> ClusterMachines {
        guard access.pkiDir == nil, let layout = try Layout.administered() else {
            return ClusterMachines(
                identity: try access.identityDirectory, connection: try access.open(), environment: .machines)
        }
        try layout.enterNetwork()
        return ClusterMachines(
            identity: layout.pki, connection: try layout.connectToMasters(), environment: .development)
    }

    private func faults(_ masters: [MemberVersion], _ workers: [MemberVersion]) throws -> [Fault] {
        var faults: [Fault] =
            [Fault(name: "move leadership")]
            + masters.map { Fault(name: "restart a master", action: .restart, member: $0) }
        faults += [
            Fault(name: "kill the leader", action: .kill),
            Fault(name: "freeze the leader", action: .freeze, seconds: faultTime.seconds),
            Fault(name: "cut off the leader", action: .cutOff, seconds: faultTime.seconds)
        ]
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
            guard let facts = try await machines.facts(of: member) else {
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

    private func confirm(_ faults: [Fault]) throws {
        if yes { return }
        let lines: [String] = faults.map { "  \($0.name)\($0.member.map { " (\($0.name))" } ?? "")\n" }
        printError("The drill will, one after the other:\n\(lines.joined())Type 'yes' to begin:")
        guard readLine() == "yes" else { throw CommandFailure("not confirmed, so nothing was done; scripts use --yes") }
    }

    /// Returns whether all passed.
    private func perform(
        _ faults: [Fault], _ masters: [MemberVersion], _ places: [Canary.Place], _ machines: ClusterMachines
    ) async throws -> Bool {
        let balancer: Balancer = try Self.balancer(masters, machines.identity)
        defer { withExtendedLifetime(balancer) {} }
        let port: Int = try await balancer.listen(host: "127.0.0.1", port: 0)
        let run: DrillRun = try await DrillRun(pauseMax: Int(pauseMax.milliseconds), masters: masters.count) {
            try ClusterAccess(identity: machines.identity, servers: ["127.0.0.1:\(port)"]).open().client
        }
        var obstacle: String?
        do {
            try await run.start(at: places, image: image)
            if output == .text { printLine(DrillStep.heading) }
            for fault in faults {
                let step: DrillStep = try await strike(fault, masters, machines, run)
                if output == .text { printLine(step.line) }
                if step.wrongValues > 0 || step.unhealed != nil { break }
            }
        } catch { obstacle = Task.isCancelled ? "it was interrupted" : "\(error)" }
        let command: String = (["tern"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
        let record: RunRecord = await run.judge(command: command, obstacle: obstacle)
        do { try await run.close() } catch {
            printError("the cluster removes the Job kube-system/\(Canary.name) later: \(error)")
        }
        show(record, run.steps)
        if let report { try Files.writeInPlace(Array(ReportPage(record).html.utf8), to: report) }
        return record.failed == 0
    }

    private func strike(
        _ fault: Fault, _ masters: [MemberVersion], _ machines: ClusterMachines, _ run: DrillRun
    ) async throws -> DrillStep {
        if let trouble = try await machines.waitUntilWhole(seconds: Self.healSeconds) {
            throw CommandFailure("the cluster could not bear the next fault: \(trouble)")
        }
        let member: MemberVersion =
            if let named = fault.member { named } else { try await leader(among: masters, machines) }
        let start: JSON? = try await machines.facts(of: member)?["start"]
        return try await run.strike(fault.name, member.name, touchesWorkers: member.role == .worker) {
            if let action = fault.action {
                try await machines.ask(member, to: action, seconds: fault.seconds)
            } else {
                try await moveLeadership(from: member, machines)
            }
            try await Task.sleep(for: .milliseconds(1000 * fault.seconds + 300))
        } heal: {
            let restarts: Bool = fault.action == .restart || fault.action == .kill
            if let trouble = try await machines.waitUntilWhole(
                seconds: Self.healSeconds, restarted: restarts ? (member, start) : nil)
            {
                return trouble
            }
            guard fault.action != nil else { return nil }
            return try await machines.facts(of: member)?["failure"]?.string.map { "the fault did not strike: \($0)" }
        }
    }

    private func leader(among masters: [MemberVersion], _ machines: ClusterMachines) async throws -> MemberVersion {
        for _ in 0..<20 {
            let name: String? = try await machines.connection.fetchJSON("/tern/status", "its state")["leader"]?.string
            if let leader = masters.first(where: { $0.name == name }) { return leader }
            try await Task.sleep(for: .milliseconds(500))
        }
        throw CommandFailure("no master leads")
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

    /// The clients reach the masters as workers and pods do.
    private static func balancer(_ masters: [MemberVersion], _ directory: String) throws -> Balancer {
        let identity: ClusterIdentity = try ClusterIdentity(existing: directory)
        let tls: ClientTLS = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM,
            identity: try TLSIdentity(try identity.administratorCertificate(name: Administrator.name)))
        let logger: Logger = Logger(label: "tern.drill") { _ in SwiftLogNoOpLogHandler() }
        let group: MultiThreadedEventLoopGroup = .singleton
        let probe: MasterProbe = MasterProbe(
            HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger))
        return Balancer(
            backends: masters.map { Backend(host: $0.host, port: $0.port) }, listenGroup: group,
            probe: probe.check(_:within:), logger: logger)
    }

    private func show(_ record: RunRecord, _ steps: [DrillStep]) {
        func reasons(_ check: Check) -> [String] { check.findings.kept.map { "\($0.object): \($0.text)" } }
        guard output == .json else {
            let lines: [String] = record.checks.flatMap {
                ["\($0.name): \($0.summary)"] + reasons($0).map { "  FAILED: \($0)" }
            }
            return printLine(
                "\n" + lines.joined(separator: "\n")
                    + (record.failed == 0 ? "\nThe drill passed." : "\nThe drill FAILED."))
        }
        let checks: [JSON] = record.checks.map {
            [
                "name": .string($0.name), "summary": .string($0.summary), "passed": .bool($0.hasPassed),
                "reasons": .array(reasons($0).map { .string($0) })
            ]
        }
        printLine(
            (["passed": .bool(record.failed == 0), "steps": .array(steps.map(\.tree)), "checks": .array(checks)] as JSON)
                .text)
    }
}
