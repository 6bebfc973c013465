// Runs the trials that start in the trial pod: it asks the worker's parts what to try, and reports the outcomes.
import API
import Health
import KernelNetwork
import Logging
import NetBalancer
import NetDNS
import NodeHost
import NodeSetup
import NodeTrials
import Polling
import ServiceRules

struct TrialAgent: Sendable {
    /// The time between rounds while all is steady, and while an outcome may be about to change.
    private static let (steadyInterval, waveringInterval): (Duration, Duration) = (.seconds(2), .seconds(1))
    /// A round ends before the kernel repeats the first packet of a connection.
    private static let answerWait: Duration = .milliseconds(900)
    /// The masters need about so many seconds beyond a node's Lease to tell the workers that it is not Ready.
    private static let deadNodeSeconds: Int64 = 4

    private struct State {
        let paths: PathTrials
        let outside: OutsideTrial
        var failure: LastingFailure = LastingFailure()
        /// Those of the trial pod, as `TrialPodTable` has them.
        var podAddresses: [IPAddress] = []
    }

    let configuration: WorkerConfiguration
    let tables: KeptTables
    let proxy: NodeProxyLink
    let network: NetworkAgent
    let board: TrialBoard
    let logger: Logger

    /// Runs until the task is cancelled.
    func run() async throws {
        guard let name = DNSName("kubernetes.default.svc.\(configuration.clusterDomain)") else {
            throw WorkerError("the domain is too long for the names of Services: \(configuration.clusterDomain)")
        }
        try await Repeater.run { () -> State in
            let abilities = NodeAbilities(path: configuration.dataDirectory + "/abilities", logger: logger)
            let paths = PathTrials(
                name: name, silentNodeRepeats: Int(configuration.leaseSeconds + Self.deadNodeSeconds),
                answerWait: Self.answerWait, abilities: abilities, logger: logger)
            return State(paths: paths, outside: OutsideTrial(abilities))
        } step: { state in
            let (trials, plan): (PathTrials, TrialPlan) = (state.paths, plan)
            for (trial, outcome) in trials.round(plan) { board.record(trial, outcome) }
            board.record(.upstreamDNS, proxy.report.map { $0.upstreamFailure.map { .failed($0) } ?? .passed })
            board.record(.addresses, proxy.report.map { $0.addressFailure.map { .failed($0) } ?? .passed })
            do {
                let machines: Set<IPAddress> = Set(plan.peers.map(\.address))
                if let pod = trials.pod {
                    board.record(.outside, try state.outside.round(from: pod, besides: machines))
                }
                state.failure.end()
            } catch {
                if state.failure.isNew(error) { logger.error("cannot try the way to outside servers: \(error)") }
            }
            board.setReachesNoPeer(trials.reachesNoPeer)
            if let pod = trials.pod {
                proxy.order { $0.trialPod = pod.addresses }
                if exchange(&state.podAddresses, with: pod.addresses) != pod.addresses { leadProbes(to: pod.addresses) }
            }
            return trials.isWavering || state.outside.isWavering ? Self.waveringInterval : Self.steadyInterval
        }
    }

    private func leadProbes(to addresses: [IPAddress]) {
        guard configuration.trialService != nil, !addresses.isEmpty else { return }
        do { try tables.load(addresses.map(TrialPodTable.script).joined(), isOptional: true) } catch {
            logger.warning("cannot load the table \(TrialPodTable.name), so node ports get only small probes: \(error)")
        }
    }

    private var plan: TrialPlan {
        var plan = TrialPlan(ranges: configuration.overlay == .foreign ? nil : network.wiredRanges)
        (plan.peers, plan.mtu) = (network.trialPeers, network.podMTU ?? plan.mtu)
        guard let report = proxy.report else { return plan }
        if !report.doubtedMasters.isEmpty {
            // The balancer also keeps the masters from the flags, which may have left the cluster.
            let published: [Backend] = MasterList.saved(configuration.mastersFile)
            let members: [Backend] = published.isEmpty ? configuration.masters : published
            plan.doubtedMasters = members.filter(report.doubtedMasters.contains)
            plan.missedMasters = members.filter(report.failedMasters.contains)
            plan.missesAllMasters = plan.missedMasters.count == members.count
        }
        guard report.stage == .serving else { return plan }
        plan.bypassedNodes = report.bypassedNodes
        plan.nameServers = configuration.network.dnsAddresses
        guard report.hasTrialService else { return plan }
        (plan.service, plan.api) = (configuration.trialService, configuration.network.serviceAddresses.first)
        (plan.spareNodePort, plan.connectFailure) = (report.spareNodePort, report.connectFailure)
        return plan
    }
}

extension WorkerConfiguration {
    /// The trials that apply to this worker.
    package var trials: Set<NodeTrial> {
        var trials: Set<NodeTrial> = [.masters, .dns, .upstreamDNS, .setup, .reserves, .addresses]
        if hasTrialPod { trials.formUnion([.podNetwork, .loss, .outside]) }
        if trialService != nil { trials.formUnion([.service, .nodePorts]) }
        if hasTunnel { trials.insert(.encryption) }
        if guardCommand != nil { trials.insert(.fencing) }
        return trials
    }

    private var hasTrialPod: Bool { overlay != .foreign }

    /// The address of the Service that leads to the trial pod, or nil if there is none. It is the first address of the
    /// Service CIDR, just before that of `kubernetes`, which the masters never assign.
    package var trialService: IPAddress? {
        hasTrialPod && proxiesServices ? network.serviceAddresses.first?.previous : nil
    }
}
