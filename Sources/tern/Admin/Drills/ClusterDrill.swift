// Fail-over tests on a running cluster. `DrillPlan` has the steps, and `DrillRun` the clients and the checks; this file
// finds the machines, and has the conditions under which a fault may strike.
import API
import APIClient
import ChaosCore
import DevCluster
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
import Turns
import WhatIf

package struct ClusterDrill: Sendable {
    private static let mastersMin: Int = 3
    private static let healSeconds: Int = 120

    /// The cluster, as the drill has found it before the first fault.
    private struct Site {
        let target: ClusterTarget
        let machines: ClusterMachines
        let masters: [MemberVersion]
        let workers: [MemberVersion]
        let address: String?
        /// nil on installed machines.
        let development: DevelopmentFaults?

        func hosts() throws -> FaultHosts {
            var hosts = FaultHosts(masters: masters.map(\.name), workers: workers.map(\.name).sorted())
            hosts.ownWorkers = Set(try workers.filter { try MachineAddress.isLocal($0.host) }.map(\.name))
            return hosts
        }
    }

    package var wishes: DrillPlan.Wishes = DrillPlan.Wishes()
    /// Called once the user has agreed, before the first fault.
    package var onBegin: @Sendable () throws -> Void = {}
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
        let (masters, workers) = try await Wait.forAnswer { try await members(onceWhole: machines) }
        guard masters.count >= Self.mastersMin else {
            throw CommandFailure("a drill needs three masters: this cluster has \(masters.count), and would stop")
        }
        let address: String? = try await Wait.forAnswer {
            try await machines.connection.controlPlaneNames().sharedAddress?.description
        }
        let site = Site(
            target: target, machines: machines, masters: masters, workers: workers, address: address,
            development: target.layout.map { DevelopmentFaults($0) })
        let plan: DrillPlan = try plan(site)
        let places: [Canary.Place] = try await survey(masters + workers, asking: plan.requestedWorkers, machines)
        for master in masters { try await machines.requireNoUpgrade(of: master) }
        let subject = DrillReport.Subject(
            masters: masters.map { ($0.name, $0.host) },
            authority: try NodeJoin.hash(ofAuthority: machines.connection.authorityPEM),
            versions: masters.compactMap(Self.program), sharedAddress: address)
        try consent.obtain(plan.notice)
        for probe in probes { try await probe.requireWorking() }
        try onBegin()
        var report: DrillReport = try await Signals.cancelling {
            let (record, steps) = try await machines.holdTurn(.drill, reason: "tern drill") { turn in
                // Each fault ends by a timer, so a drill leaves nothing unfinished.
                turn.leave(unfinished: false)
                return try await perform(plan, places, site, turn)
            }
            return DrillReport(subject, record, steps)
        }
        LastDrill(identity: machines.identity).replace(with: &report)
        return report
    }

    private func plan(_ site: Site) throws -> DrillPlan {
        let sharing = site.workers.filter { worker in site.masters.contains { $0.host == worker.host } }
        var hosts: FaultHosts = try site.hosts()
        // The worker inside a development cluster's master is no host of its own.
        if site.development != nil, wishes.faults != nil {
            hosts = FaultHosts(masters: hosts.masters, workers: hosts.workers.filter { !hosts.masters.contains($0) })
        }
        let plan = try DrillPlan(
            wishes, on: hosts, at: site.development?.place ?? .installed, sharing: Set(sharing.map(\.name)),
            hasAddress: site.address != nil)
        try site.development?.requireTools(for: plan.round.map(\.group))
        return plan
    }

    /// The members as one look finds them. Throws unless that same look finds the cluster whole, or too small for a
    /// drill: a master that did not answer would have no version.
    private func members(
        onceWhole machines: ClusterMachines
    ) async throws -> (masters: [MemberVersion], workers: [MemberVersion]) {
        let facts: MasterSurvey = try await machines.survey()
        let masters: [MemberVersion] = facts.masters.map(MemberVersion.init)
        guard masters.count >= Self.mastersMin else { return (masters, []) }
        let nodes: [JSON] = try await machines.connection.client.list(.nodes, namespace: nil, ListOptions()).items
        let untold: String? = masters.first { $0.version == nil }.map { "master \($0.name) does not tell its version" }
        if let trouble = machines.troubles(facts, nodes).first?.line ?? untold {
            throw CommandFailure("the cluster could not bear a fault now: \(trouble)")
        }
        return (masters.sorted { $0.name < $1.name }, nodes.filter { !$0.isStockNode }.map { MemberVersion(node: $0) })
    }

    private static func program(of master: MemberVersion) -> String? {
        master.version.map { UpgradePlan.name($0, master.build) }
    }

    /// Throws unless every target takes faults. Returns where the canary runs.
    private func survey(
        _ members: [MemberVersion], asking workers: Set<String>, _ machines: ClusterMachines
    ) async throws -> [Canary.Place] {
        var places: [Canary.Place] = []
        for member in members {
            let subject: String = "\(member.role.rawValue) \(member.name)"
            guard let facts = try await Wait.forAnswer({ try await machines.facts(of: member) }) else {
                throw CommandFailure("\(subject) runs a stock kubelet, which takes no faults")
            }
            if facts["drills"] != true, member.role == .master || workers.contains(member.name) {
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
        _ plan: DrillPlan, _ places: [Canary.Place], _ site: Site, _ turn: Rollout
    ) async throws -> (RunRecord, [DrillStep]) {
        let (machines, masters) = (site.machines, site.masters)
        let tls: ClientTLS = try ClusterIdentity(existing: machines.identity).administratorTLS()
        let shared: AddressClient? = site.address.map { Self.addressClient($0, port: masters[0].port, tls) }
        let balancer: Balancer = Self.balancer(masters, tls)
        defer { withExtendedLifetime(balancer) {} }
        let port: Int = try await balancer.listen(host: "127.0.0.1", port: 0)
        func work() async throws -> (RunRecord, [DrillStep]) {
            let run: DrillRun = try await DrillRun(
                pauseMax: pauseMillisecondsMax, masters: masters.count, address: shared
            ) {
                try ClusterConnection(identity: machines.identity, servers: ["127.0.0.1:\(port)"]).client
            }
            let obstacle: String? = await play(plan, places, site, run, turn)
            let command: String = (["tern"] + CommandLine.arguments.dropFirst()).joined(separator: " ")
            let record: RunRecord = await run.judge(command: command, obstacle: obstacle)
            do { try await run.close() } catch {
                printError("the cluster removes the Job kube-system/\(Canary.name) later: \(error)")
            }
            return (record, run.steps)
        }
        guard let development = site.development else { return try await work() }
        return try await development.prepared(for: plan.round.map(\.group), work)
    }

    /// Returns what has ended the drill early, unless that was a step's own verdict.
    private func play(
        _ plan: DrillPlan, _ places: [Canary.Place], _ site: Site, _ run: DrillRun, _ turn: Rollout
    ) async -> String? {
        var stage: String = "start the test pods"
        do {
            try await run.start(at: places, image: image)
            run.watch(probes, outageMax: outageMillisecondsMax)
            let width: Int = plan.titleWidth
            if printsSteps {
                printLine(DrillStep.heading(hasAddress: site.address != nil, hasProbes: !probes.isEmpty, width: width))
            }
            for planned in plan.steps {
                stage = planned.title
                let step: DrillStep = try await strike(planned, on: plan.hosts, site, run, turn)
                if printsSteps { printLine(step.line(width: width)) }
                if step.endsDrill { break }
            }
            return nil
        } catch { return Task.isCancelled ? "it was interrupted" : "at '\(stage)': \(error)" }
    }

    private func strike(
        _ step: DrillPlan.Step, on hosts: FaultHosts, _ site: Site, _ run: DrillRun, _ turn: Rollout
    ) async throws -> DrillStep {
        let machines: ClusterMachines = site.machines
        if let trouble = try await machines.waitUntilWhole(seconds: Self.healSeconds) {
            throw CommandFailure("the cluster could not bear the next fault: \(trouble)")
        }
        let placed: [[String]] = try await place(step, on: hosts, machines, run)
        let names: [String] = placed.flatMap(\.self)
        let forecast: [String] = await forecast(for: names, site)
        try await turn.move(to: names.first(where: hosts.masters.contains) ?? names[0], stopsMaster: true)
        if let development = site.development, !step.isRequested {
            return try await run.strike(step, on: placed, masters: hosts.masters, forecast: forecast) {
                try await development.strike(step.group, on: placed)
            } heal: {
                try await machines.waitUntilWhole(seconds: Self.healSeconds)
            }
        }
        let members: [MemberVersion] = zip(step.group.choices, placed).flatMap { choice, names in
            (choice.touchesWorkers ? site.workers : site.masters).filter { $0.name == names[0] }
        }
        let faults = try await RequestedFaults(step.group, on: members, machines)
        return try await run.strike(step, on: placed, masters: hosts.masters, forecast: forecast, fault: faults.strike)
        {
            try await faults.heal(seconds: Self.healSeconds)
        }
    }

    /// The lines of `tern doctor --what-if` on these hosts, without the drill's own pods. They are advice, so a failure
    /// to read them does not stop the drill.
    private func forecast(for names: [String], _ site: Site) async -> [String] {
        // A machine with a master and a worker has the worker's name.
        let addresses = Set(site.masters.filter { names.contains($0.name) }.map(\.host))
        let struck = Set(names + site.workers.filter { addresses.contains($0.host) }.map(\.name))
        do {
            return try await site.target.losses().filter { struck.contains($0.machine) }.flatMap { whole in
                var loss: MachineLoss = whole
                for list in [\MachineLoss.notReplaced, \.noRoom, \.noImage] {
                    loss[keyPath: list].removeAll { $0.name.hasPrefix("kube-system/\(Canary.name)-") }
                }
                return loss.text.split(separator: "\n").map(String.init)
            }
        } catch { return ["if a machine dies: unknown: \(error)"] }
    }

    /// The hosts of each fault of the step.
    private func place(
        _ step: DrillPlan.Step, on names: FaultHosts, _ machines: ClusterMachines, _ run: DrillRun
    ) async throws -> [[String]] {
        if step.movesAddress {
            guard let holder = try await run.addressHolder(), names.masters.contains(holder) else {
                throw CommandFailure("the virtual IP leads to no master of this cluster")
            }
            return [[holder]]
        }
        var hosts: FaultHosts = names
        hosts.leader = try await Wait.forAnswer {
            guard let leader = try await machines.connection.report().leader, names.masters.contains(leader) else {
                throw CommandFailure("no master leads")
            }
            return leader
        }
        return try hosts.placeAll(step.group.choices, turn: step.turn)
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
