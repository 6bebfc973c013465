// Keeps this master's verdict current (decision 0053). Each round asks the other masters for their status, reads what
// has changed in the Nodes, and lets `Judgement` decide. It writes no object, and readers never wait for a round.
import API
import Health
import Identity
import KVCore
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import NIOCore
import NetHTTP
import NetPKI
import Objects
import Operations
import Raft
import Synchronization
import System
import Turns

package final class HealthWatch: Sendable {
    private static let quietPause: Duration = .seconds(4)
    /// The time between the starts of two rounds while the verdict may be about to change.
    private static let alertPause: Duration = .seconds(1)
    private static let acceptedKey: Key = StoreKey.object(
        .configMaps, namespace: AcceptedFindings.namespace, name: AcceptedFindings.name)

    private struct State {
        var judgement: Judgement?
        var outcomes: OutcomeWatch?
        var unreached: [String] = []
        var kubelets: KubeletRota = KubeletRota()
        var memoryRoomBytes: Int64?
        var accepted: (revision: Revision, findings: AcceptedFindings)?
        /// The last verdict that was shown, and what it was made from.
        var shown: (findings: Verdict, accepted: AcceptedFindings, verdict: Verdict)?
    }

    /// What the loop carries from round to round.
    private struct Memory {
        /// The nodes that were not well in the last round.
        var troubled: [Key: NodeEvidence] = [:]
        /// When this master's copy of the state was last known to be current.
        var currentAt: Duration = HealthWatch.now.steady
        var announced: Verdict = Verdict(findings: [])
        /// The masters that did not answer in the last round.
        var silent: Set<String> = []
        var silentAt: [String: Duration] = [:]
        let onChange: @Sendable (Verdict) -> Void
    }

    private let replica: Replica
    private let surveyor: MasterSurveyor
    private let nodes: NodeWatch
    private let remedies: Remedies
    private let addressFilter: KubeletAddressFilter
    private let isInSafeMode: Bool
    private let authorityEnd: Double?
    private let setup: [String: String]
    private let logger: Logger
    private let createdAt: Double = Timestamp.nowSeconds()
    private let state: Mutex<State> = Mutex(State())
    private let task: RestartableTask = RestartableTask()

    package init(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ replica: Replica,
        _ surveyor: MasterSurveyor, _ nodes: NodeWatch, _ logger: Logger
    ) throws {
        (self.replica, self.surveyor, self.nodes, self.logger) = (replica, surveyor, nodes, logger)
        remedies = Remedies(isDevelopment: configuration.machine.isDevelopmentHost)
        addressFilter = KubeletAddressFilter(configuration)
        isInSafeMode = configuration.isInSafeMode
        setup = try configuration.sharedSetup()
        authorityEnd = try [identity.clusterCA, identity.storeCA, identity.frontProxyCA].map {
            Double(try ClientCertificate(pem: $0.ownPEM).notAfter)
        }.min()
    }

    private var peers: MasterPeers { surveyor.peers }

    private static var now: HealthTime {
        HealthTime(steady: .nanoseconds(Clock.sinceBoot()), wall: Timestamp.nowSeconds())
    }

    // MARK: For readers

    package var verdict: Verdict {
        let (now, turn): (HealthTime, Turn?) = (Self.now, TurnDesk.stored(in: replica).turn)
        let accepted: AcceptedFindings = accepted.inForce(at: now.wall)
        return state.withLock { state in
            let findings: Verdict =
                (state.judgement?.verdict(at: now)
                ?? .missing("\(replica.configuration.name) has just started", since: createdAt))
                .during(turn, now: now.wall)
            if let shown = state.shown, shown.findings == findings, shown.accepted == accepted { return shown.verdict }
            let verdict: Verdict = findings.accepting(accepted)
            state.shown = (findings, accepted, verdict)
            return verdict
        }
    }

    package var kubeletTrials: [MasterTrial] { state.withLock { $0.kubelets.failedTrials } }

    /// Read for each answer, so that accepting a finding has its effect at once.
    private var accepted: AcceptedFindings {
        guard let stored = replica.view().get(Self.acceptedKey) else { return AcceptedFindings() }
        if let known = state.withLock({ $0.accepted }), known.revision == stored.modRevision { return known.findings }
        let object: StoredObject? = StoredObject(stored.value, revision: stored.modRevision)
        let findings = AcceptedFindings(configMap: object?.tree(GroupVersionKind("", "v1", "ConfigMap")) ?? [:])
        state.withLock { $0.accepted = (stored.modRevision, findings) }
        return findings
    }

    /// `notServing` is the reason why this master refuses requests.
    package func vitals(_ status: ReplicaStatus, notServing: String?) -> MasterVitals {
        var vitals = MasterVitals()
        vitals.unready = notServing ?? status.lag
        vitals.isDiskHung = notServing == nil && status.interruption?.obstacle == .slowDisk
        (vitals.isInSafeMode, vitals.authorityEnd, vitals.accepted) = (isInSafeMode, authorityEnd, accepted)
        (vitals.syncSeconds, vitals.isDiskLow) = (status.syncSeconds, status.isDiskLow)
        vitals.setup = setup
        if let files = status.fileFinding {
            if files.isRestored {
                vitals.restoredFiles = "\(files.trouble)"
            } else {
                vitals.lostFiles = "\(files.trouble)"
            }
        }
        vitals.diskFreeBytes = Int64(status.diskFreeBytes)
        vitals.isHistoryShort = status.isHistoryShort
        (vitals.refusesGrowth, vitals.isUndecided) = (status.refusesGrowth, status.stateTroubles.isUndecided)
        (vitals.cluster, vitals.revision) = ("\(replica.configuration.clusterID)", status.revision.rawValue)
        vitals.isCopy = replica.view().get(Key(OriginalCluster.key)) != nil
        vitals.damaged = status.members.filter { status.stateTroubles.wrong.contains($0.id) }.map(\.name)
        (vitals.unreached, vitals.memoryRoomBytes) = state.withLock { ($0.unreached, $0.memoryRoomBytes) }
        vitals.outcomes = state.withLock { $0.outcomes }?.current ?? MasterOutcomes()
        return vitals
    }

    // MARK: Rounds

    /// `onChange` is called after a round in which a finding began, ended, or was accepted or taken back.
    package func start(
        metrics: MetricsRegistry, outcomes: OutcomeWatch, onChange: @escaping @Sendable (Verdict) -> Void
    ) {
        export(to: metrics)
        state.withLock { $0.outcomes = outcomes }
        task.begin { [self] in
            var memory = Memory(onChange: onChange)
            while !Task.isCancelled {
                var look: ContinuousClock.Instant = .now
                let due: ContinuousClock.Instant = await round(&memory, outcomes)
                // News about a node or about real work cuts a quiet pause short.
                repeat {
                    do { try await Task.sleep(until: look + Self.alertPause) } catch { return }
                    look = .now
                } while .now < due && !outcomes.isSuspicious && nodes.current.troubled == memory.troubled
            }
        }
    }

    package func stop() { task.end() }

    /// Returns when the next round is due.
    private func round(_ memory: inout Memory, _ outcomes: OutcomeWatch) async -> ContinuousClock.Instant {
        let (began, suspects): (Duration, Set<String>) = (Self.now.steady, memory.silent)
        async let tried: [String: MasterEvidence.Port] = peers.ports(of: suspects, timeout: MasterSurveyor.patience)
        async let asked: [String: String] = peers.forkRemedies(of: suspects, timeout: MasterSurveyor.patience)
        async let connected: Void = tryKubelets(among: nodes.current.kubelets)
        let answers: [String: MasterReport] = await surveyor.answers(age: .zero, timeout: MasterSurveyor.patience)
        let (ports, forkRemedies, _) = await (tried, asked, connected)
        if Task.isCancelled { return .now }
        let (status, conditions): (ReplicaStatus, NodeConditions) = (replica.status, nodes.current)
        memory.troubled = conditions.troubled
        memory.silent = Set(peers.members.filter { $0.id != status.id && answers[$0.name] == nil }.map(\.name))
        let unreached: [String] = memory.silent.filter { ports[$0] != .open }.sorted()
        let room: Int64? = MemoryRoom.ownBytes
        state.withLock { ($0.unreached, $0.memoryRoomBytes) = (unreached, room) }
        outcomes.round(beside: Array(answers.values)) {
            status.hasJoined && status.lag == nil ? conditions.occupied : nil
        }
        // This master's own report has the results of this round.
        var survey: MasterSurvey = surveyor.survey(of: answers)
        for (index, master) in survey.masters.enumerated() {
            (survey.masters[index].port, survey.masters[index].forkRemedy) = (
                ports[master.name], forkRemedies[master.name]
            )
        }
        let now: HealthTime = Self.now
        if status.lag == nil { memory.currentAt = now.steady }
        var evidence = HealthEvidence(
            survey, nodes: conditions.evidence(age: now.steady - memory.currentAt), remedies: remedies)
        evidence.mastersAge = now.steady - began
        for name in memory.silent { memory.silentAt[name] = now.steady }
        memory.silentAt = memory.silentAt.filter { now.steady - $0.value < HealthEvidence.silenceEcho }
        evidence.latelySilent = Set(memory.silentAt.keys)
        // A master that is no member knows nothing about the cluster.
        let isMember: Bool = status.hasJoined && peers.members.contains { $0.id == status.id }
        let judgement: Judgement? =
            isMember ? Judgement(evidence, after: state.withLock { $0.judgement }, at: now) : nil
        state.withLock { $0.judgement = judgement }
        announce(verdict, &memory)
        let isUnsettled: Bool = survey.reports.contains(where: \.vitals.outcomes.isUnsettled)
        return judgement?.isWaiting == false && memory.silent.isEmpty && !isUnsettled ? .now + Self.quietPause : .now
    }

    private func tryKubelets(among kubelets: [String: HTTPEndpoint]) async {
        var due: [String: HTTPEndpoint] = [:]
        for name in state.withLock({ $0.kubelets.due(among: kubelets, now: Self.now.steady) }) {
            due[name] = kubelets[name]
        }
        let permitted: [String: HTTPEndpoint] = due.filter { !addressFilter.isForeign($0.value.host, $0.value.port) }
        let ports: [String: MasterEvidence.Port] = await peers.ports(at: permitted, timeout: MasterPeers.timeout)
        for (name, kubelet) in due {
            let address: String = "\(kubelet.host.bracketed):\(kubelet.port)"
            let failure: String? =
                switch ports[name] {
                case .open: nil
                case .closed: "\(address) refuses connections"
                case .unreachable: "\(address) does not answer"
                case nil: "\(address) belongs to the masters, Services or pods"
                }
            state.withLock { $0.kubelets.record(name, failure: failure) }
        }
    }

    /// Logs the findings that began and ended. Without a verdict, nothing is known to have done either.
    private func announce(_ verdict: Verdict, _ memory: inout Memory) {
        guard !verdict.findings.contains(where: { $0.name == FindingName.verdictMissing.rawValue }) else { return }
        func beyond(_ these: Verdict, _ those: Verdict) -> [HealthFinding] {
            these.findings.filter { one in !those.findings.contains { $0.name == one.name && $0.subject == one.subject }
            }
        }
        let (began, ended) = (beyond(verdict, memory.announced), beyond(memory.announced, verdict))
        let isSame: Bool = verdict.findings.map(\.isAccepted) == memory.announced.findings.map(\.isAccepted)
        memory.announced = verdict
        for finding in began {
            var metadata: Logger.Metadata = Self.metadata(finding, verdict)
            metadata["evidence"] = .string(finding.evidence.escapingControls)
            logger.log(level: finding.isAccepted ? .info : .warning, "a finding begins", metadata: metadata)
        }
        for finding in ended { logger.info("a finding ends", metadata: Self.metadata(finding, verdict)) }
        if !began.isEmpty || !ended.isEmpty || !isSame { memory.onChange(verdict) }
    }

    private static func metadata(_ finding: HealthFinding, _ verdict: Verdict) -> Logger.Metadata {
        [
            "finding": .string(finding.name), "subject": .string(finding.subject),
            "since": .string(Timestamp.text(finding.since)), "verdict": .string(verdict.level.rawValue)
        ]
    }

    // MARK: Metrics

    private func export(to registry: MetricsRegistry) {
        let level: MetricFamily = registry.gauge(
            "tern_health_level", help: "The health status: 0 ok, 1 at risk, 2 failing.")
        let findings: MetricFamily = registry.gauge(
            "tern_health_finding", help: "1 for each finding that is not accepted.",
            labels: ["name", "subject", "level"])
        let planned: MetricFamily = registry.gauge(
            "tern_planned_work", help: "1 while planned work is on time, and explains all that is wrong.")
        let exported = Mutex<Set<[String]>>([])
        registry.onCollect { [weak self] in
            guard let verdict = self?.verdict else { return }
            level.set(Double(verdict.level.rank))
            planned.set(verdict.isOnlyPlanned ? 1 : 0)
            let series: Set<[String]> = Set(
                verdict.findings.filter { !$0.isAccepted }.map { [$0.name, $0.subject, $0.level.rawValue] })
            // Another scrape may be running, so only the series that have ended are removed.
            exported.withLock { exported in
                for labels in exported.subtracting(series) { findings.remove(labels) }
                for labels in series { findings.set(1, labels) }
                exported = series
            }
        }
    }
}
