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
    /// Masters ask each other with this parameter, which keeps the rounds out of the audit log.
    package static let roundParameter: String = "round"
    private static let quietPause: Duration = .seconds(4)
    /// The time between the starts of two rounds while the verdict may be about to change.
    private static let alertPause: Duration = .seconds(1)
    /// The workers may miss a master for so long after it answers again.
    private static let silenceEcho: Duration = .seconds(6)
    private static let answerTimeMax: TimeAmount = .milliseconds(2500)
    private static let acceptedKey: Key = StoreKey.object(
        .configMaps, namespace: AcceptedFindings.namespace, name: AcceptedFindings.name)

    private struct State {
        var judgement: Judgement?
        var outcomes: OutcomeWatch?
        var unreached: [String] = []
        var isMissedByAll: Bool = false
        var kubelets: KubeletRota = KubeletRota()
        var memoryRoomBytes: Int64?
        /// `StoreQuota.ownBytes` as of the last round.
        var ownQuotaBytes: Int64?
        var accepted: (revision: Revision, findings: AcceptedFindings)?
        /// The last verdict that was shown, and what it was made from.
        var shown: (findings: Verdict, accepted: AcceptedFindings, verdict: Verdict)?
    }

    /// What the loop carries from round to round.
    private struct Memory {
        var nodes = NodeConditions()
        /// When this master's copy of the state was last known to be current.
        var currentAt: Duration = HealthWatch.now.steady
        var announced: Verdict = Verdict(findings: [])
        /// The masters that did not answer in the last round.
        var silent: Set<String> = []
        var silentAt: [String: Duration] = [:]
        /// Since when this master has served without a gap.
        var servingSince: Duration = HealthWatch.now.steady
        var quota: StoreQuota
        var quotaFloor: QuotaFloor
        let onChange: @Sendable (Verdict) -> Void
    }

    private let replica: Replica
    private let peers: MasterPeers
    private let remedies: Remedies
    private let addressFilter: KubeletAddressFilter
    private let isInSafeMode: Bool
    private let authorityEnd: Double?
    private let setup: [String: String]
    private let logger: Logger
    private let cgroups: [String] = MemoryRoom.groups(HealthWatch.kernelFile("/proc/self/cgroup") ?? "")
    private let quota: StoreQuota
    private let quotaFile: QuotaFile
    private let createdAt: Double = Timestamp.nowSeconds()
    private let state: Mutex<State> = Mutex(State())
    private let task: RestartableTask = RestartableTask()

    package init(
        _ configuration: MasterConfiguration, _ identity: ClusterIdentity, _ replica: Replica, _ peers: MasterPeers,
        _ logger: Logger
    ) throws {
        (self.replica, self.peers, self.logger) = (replica, peers, logger)
        quotaFile = QuotaFile(path: "\(configuration.dataDirectory)/quotas.json", logger: logger)
        var quota: StoreQuota = Self.ownQuota(chosen: configuration.quotaBytes)
        quota.hear(quotaFile.read())
        self.quota = quota
        remedies = Remedies(isDevelopment: configuration.machine.isDevelopmentHost)
        addressFilter = KubeletAddressFilter(configuration)
        isInSafeMode = configuration.isInSafeMode
        setup = try configuration.sharedSetup()
        authorityEnd = try [identity.clusterCA, identity.storeCA, identity.frontProxyCA].map {
            Double(try ClientCertificate(pem: $0.ownPEM).notAfter)
        }.min()
    }

    /// The size of the state that this master could hold, unless the operator has chosen one.
    package static func ownQuotaBytes(chosen: Int64?) -> Int { Int(ownQuota(chosen: chosen).ownBytes) }

    private static func ownQuota(chosen: Int64?) -> StoreQuota {
        let groups: [String] = MemoryRoom.groups(kernelFile("/proc/self/cgroup") ?? "")
        let memory: Int64? = MemoryRoom.capacity(groups: groups, read: kernelFile)
        return StoreQuota(chosenBytes: chosen, memoryBytes: memory)
    }

    private static var now: HealthTime {
        HealthTime(steady: .nanoseconds(Clock.sinceBoot()), wall: Timestamp.nowSeconds())
    }

    /// A kernel has the files of only one kind of cgroups, so a missing one is no fault.
    private static func kernelFile(_ path: String) -> String? {
        do { return try Files.text(path) } catch { return nil }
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

    package var tree: JSON { verdict.tree }

    /// A balancer's check is small and may have a standing connection, so it can pass where requests do not.
    package var unreachability: String? {
        guard ProcessLimits.canOpenFile else { return "it has no file descriptor left for a new connection" }
        return state.withLock { $0.isMissedByAll } ? "no worker gets full packets through to this master" : nil
    }

    package var hearsWorker: Bool { state.withLock { $0.outcomes }?.hearsWorker ?? false }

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

    /// The member `vitals` of `/tern/status`. `notServing` is the reason why this master refuses requests.
    package func vitals(_ status: ReplicaStatus, notServing: String?) -> JSON {
        var vitals = MasterVitals()
        vitals.unready = notServing ?? lag(status)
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
        vitals.quotaBytes = state.withLock { $0.ownQuotaBytes } ?? quota.ownBytes
        vitals.isHistoryShort = status.isHistoryShort
        (vitals.refusesGrowth, vitals.isUndecided) = (status.refusesGrowth, status.stateTroubles.isUndecided)
        (vitals.cluster, vitals.revision) = ("\(replica.configuration.clusterID)", status.revision.rawValue)
        vitals.isCopy = replica.view().get(Key(OriginalCluster.key)) != nil
        vitals.damaged = status.members.filter { status.stateTroubles.wrong.contains($0.id) }.map(\.name)
        vitals.witnessCount = status.members.count { $0.isWitness && $0.role == .voter }
        (vitals.unreached, vitals.memoryRoomBytes) = state.withLock { ($0.unreached, $0.memoryRoomBytes) }
        vitals.outcomes = state.withLock { $0.outcomes }?.current ?? MasterOutcomes()
        return vitals.tree
    }

    /// A balancer names a term only to a master that does not serve while others do. It needs a certificate for that to
    /// count here, because the claim lowers the verdict.
    package func hear(_ probe: HTTPRequest) {
        guard let client = probe.clientCertificate, client.isUser else { return }
        let prefix: String = "system:node:"
        state.withLock { $0.outcomes }?.hearProbe(
            of: client.commonName.hasPrefix(prefix) ? String(client.commonName.dropFirst(prefix.count)) : nil,
            othersServe: probe.header(LeaderHeader.termName) != nil)
    }

    /// Why this master's copy of the state may be old; nil if it keeps up.
    private func lag(_ status: ReplicaStatus) -> String? {
        if let interruption = status.interruption { return interruption.reason }
        return status.isBehind ? "it has not caught up with the cluster's state" : nil
    }

    // MARK: Rounds

    /// `status` returns this master's own answer to `/tern/status`. `onChange` is called after a round in which a
    /// finding began, ended, or was accepted or taken back.
    package func start(
        metrics: MetricsRegistry, outcomes: OutcomeWatch, status: @escaping @Sendable () -> JSON,
        onChange: @escaping @Sendable (Verdict) -> Void
    ) {
        export(to: metrics)
        state.withLock { $0.outcomes = outcomes }
        replica.limitState(toBytes: Int(quota.bytes))
        task.begin { [self] in
            let floor = QuotaFloor(storeDirectory: replica.configuration.dataDirectory, logger: logger)
            var memory = Memory(quota: quota, quotaFloor: floor, onChange: onChange)
            while !Task.isCancelled {
                var look: ContinuousClock.Instant = .now
                let due: ContinuousClock.Instant = await round(&memory, status)
                // News about a node or about real work cuts a quiet pause short.
                repeat {
                    do { try await Task.sleep(until: look + Self.alertPause) } catch { return }
                    look = .now
                } while .now < due && !outcomes.isSuspicious && !memory.nodes.update(from: replica.view())
            }
        }
    }

    package func stop() { task.end() }

    /// Returns when the next round is due.
    private func round(_ memory: inout Memory, _ ownStatus: @Sendable () -> JSON) async -> ContinuousClock.Instant {
        let began: Duration = Self.now.steady
        let suspects: Set<String> = memory.silent
        async let tried: [String: MasterEvidence.Port] = peers.ports(of: suspects, timeout: Self.answerTimeMax)
        async let asked: [String: String] = peers.forkRemedies(of: suspects, timeout: Self.answerTimeMax)
        let kubelets: [String: HTTPEndpoint] = memory.nodes.kubelets
        async let connected: Void = tryKubelets(among: kubelets)
        var answers: [String: JSON] = await peers.query(
            "/tern/status?\(Self.roundParameter)=1", timeout: Self.answerTimeMax)
        let (ports, forkRemedies, _) = await (tried, asked, connected)
        if Task.isCancelled { return .now }
        // Another master may have taken over an address.
        answers = answers.filter { $0.value["name"]?.string == $0.key }
        let status: ReplicaStatus = replica.status
        let members: [ReplicaMember] = status.members.filter { !$0.isWitness }.sorted { $0.name < $1.name }
        memory.silent = Set(members.filter { $0.id != status.id && answers[$0.name] == nil }.map(\.name))
        let unreached: [String] = memory.silent.filter { ports[$0] != .open }.sorted()
        let room: Int64? = MemoryRoom.bytes(groups: cgroups, read: Self.kernelFile)
        state.withLock { ($0.unreached, $0.memoryRoomBytes) = (unreached, room) }
        if !members.isEmpty { followQuota(of: members.filter { $0.id != status.id }, answers, status, &memory) }
        memory.nodes.update(from: replica.view())
        state.withLock { $0.outcomes }?.round { status.hasJoined && lag(status) == nil ? memory.nodes.occupied : nil }
        answers[status.name] = ownStatus()
        let now: HealthTime = Self.now
        if now.steady - memory.currentAt > Self.quietPause * 2 || lag(status) != nil {
            memory.servingSince = now.steady
        }
        if lag(status) == nil { memory.currentAt = now.steady }
        var evidence = HealthEvidence(
            masters: members.map { Self.evidence(of: $0, answers[$0.name], ports[$0.name], forkRemedies[$0.name]) },
            nodes: memory.nodes.evidence(age: now.steady - memory.currentAt), remedies: remedies)
        evidence.witnessCount = status.members.count { $0.isWitness && $0.role == .voter }
        evidence.mastersAge = now.steady - began
        for name in memory.silent { memory.silentAt[name] = now.steady }
        memory.silentAt = memory.silentAt.filter { now.steady - $0.value < Self.silenceEcho }
        evidence.latelySilent = Set(memory.silentAt.keys)
        // A master that is no member knows nothing about the cluster.
        let isMember: Bool = status.hasJoined && members.contains { $0.id == status.id }
        let judgement: Judgement? =
            isMember ? Judgement(evidence, after: state.withLock { $0.judgement }, at: now) : nil
        let isMissed: Bool =
            now.steady - memory.servingSince > Self.silenceEcho && evidence.isMissedByAllNodes(master: status.name)
        state.withLock { ($0.judgement, $0.isMissedByAll) = (judgement, isMissed) }
        announce(verdict, &memory)
        let isUnsettled: Bool = evidence.masters.contains { $0.report?.vitals?.outcomes.isUnsettled == true }
        return judgement?.isWaiting == false && memory.silent.isEmpty && !isUnsettled ? .now + Self.quietPause : .now
    }

    /// Gives the store the smallest quota of all masters. This one's disk counts once it has the cluster's state.
    private func followQuota(
        of others: [ReplicaMember], _ answers: [String: JSON], _ status: ReplicaStatus, _ memory: inout Memory
    ) {
        let before: StoreQuota = memory.quota
        var quota: StoreQuota = before
        defer { memory.quota = quota }
        if status.hasJoined, lag(status) == nil, status.diskTotalBytes > 0 {
            quota.fit(
                diskQuotaBytes: Int64(SpaceBudget.quotaBytes(forDisk: status.diskTotalBytes)),
                floorBytes: memory.quotaFloor.bytes(stateBytes: status.stateBytes))
            state.withLock { $0.ownQuotaBytes = quota.ownBytes }
        }
        let told: [(String, Int64?)] = others.map { member in
            (member.name, answers[member.name]?[MasterVitals.field].map { MasterVitals($0).quotaBytes })
        }
        quota.hear(Dictionary(told) { first, _ in first })
        if quota.others != before.others { quotaFile.write(quota) }
        guard quota.bytes != before.bytes else { return }
        replica.limitState(toBytes: Int(quota.bytes))
        logger.notice("the store's quota follows the smallest master", metadata: ["bytes": "\(quota.bytes)"])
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

    /// A member that was added and has not started yet has no name.
    private static func evidence(
        of member: ReplicaMember, _ answer: JSON?, _ port: MasterEvidence.Port?, _ forkRemedy: String?
    ) -> MasterEvidence {
        var evidence = MasterEvidence(
            name: member.name.isEmpty ? member.host : member.name, host: member.host, isVoter: member.role == .voter,
            report: answer.map { MasterReport(status: $0) }, port: port)
        evidence.forkRemedy = forkRemedy
        return evidence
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
        let level: MetricFamily = registry.gauge("tern_health_level", help: "The verdict: 0 ok, 1 at risk, 2 failing.")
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
