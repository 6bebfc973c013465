// Maintains the Node object: registers it, reports its status, and passes the pod CIDR to the network layer.
// `NodeLease` renews the Lease separately. The node is ready only while the runtime and its network are. It retries
// forever, because the API may be down for hours.
import API
import CRI
import Health
import Logging
import NodeHost
import Pods
import Polling
import Synchronization
import System

package final class NodeAgent: Sendable {
    /// The interval between events about another machine that acts as this node.
    private static let duplicateReportInterval: Nanoseconds = .seconds(3600)
    private let configuration: KubeletConfiguration
    private let facts: MachineFacts
    private let client: any ObjectClient
    private let runtime: any ContainerRuntime
    private let cgroupDriver: CgroupDriverTracker
    /// Returns the time of the last successful poll of the runtime; nil before the first.
    private let polledAt: @Sendable () -> Nanoseconds?
    private let pressures: @Sendable () -> [String]?
    private let devices: @Sendable () -> [String: DeviceCount]
    private let volumesInUse: @Sendable () -> [String]
    private let events: EventRecorder
    private let logger: Logger
    private let isShuttingDown: @Sendable () -> Bool
    /// Called with the Node each time it has been read.
    private let onNode: @Sendable (JSON) -> Void
    private let onPodCIDRs: @Sendable ([String]) -> Void
    /// The worker's trials; nil for a kubelet that runs alone.
    private let trials: @Sendable () -> TrialReport?

    private struct State {
        /// nil until the Node has been read.
        var podCIDRs: [String]?
        /// The time of the last status write. It starts far in the past, so that the first one is due.
        var reportedAt: Nanoseconds = -.seconds(86_400)
        /// The readiness in the last status write; nil before the first.
        var wasReady: Bool?
        var nodeUID = ""
        /// Whether the one-time update at startup, which adds the configured labels, has been applied to the Node.
        var areStartupLabelsApplied = false
        var runtimeVersion: RuntimeVersion?
        var abilities = RuntimeCapabilities()
        var images: [Image] = []
        var health = RuntimeHealth()
        var startedAt = Clock.steady()
        var duplicateReportedAt: Nanoseconds?
    }
    private let state = Mutex(State())

    package init(
        configuration: KubeletConfiguration, facts: MachineFacts, client: any ObjectClient,
        runtime: any ContainerRuntime, groups: CgroupDriverTracker,
        polledAt: @escaping @Sendable () -> Nanoseconds?, pressures: @escaping @Sendable () -> [String]?,
        devices: @escaping @Sendable () -> [String: DeviceCount],
        volumesInUse: @escaping @Sendable () -> [String], isShuttingDown: @escaping @Sendable () -> Bool,
        events: EventRecorder, logger: Logger, onNode: @escaping @Sendable (JSON) -> Void,
        onPodCIDRs: @escaping @Sendable ([String]) -> Void, trials: @escaping @Sendable () -> TrialReport? = { nil }
    ) {
        self.configuration = configuration
        self.facts = facts
        self.client = client
        self.runtime = runtime.impatient()
        cgroupDriver = groups
        self.polledAt = polledAt
        self.pressures = pressures
        self.devices = devices
        self.volumesInUse = volumesInUse
        self.events = events
        self.logger = logger
        self.isShuttingDown = isShuttingDown
        self.onNode = onNode
        self.onPodCIDRs = onPodCIDRs
        self.trials = trials
    }

    /// The Node's UID; empty until the node is registered.
    package var nodeUID: String { state.withLock { $0.nodeUID } }

    var reportsTrials: Bool { trials() != nil }

    private var trialReport: TrialReport? {
        var report: TrialReport? = trials()
        if let problem = state.withLock({ $0.health.startProblem(now: Clock.steady()) }) {
            report?.outcomes[.podStart] = .failed(problem)
        }
        return report
    }

    // MARK: status

    /// Reports often until the node is ready, then at the configured interval, and at once when readiness changes. Runs
    /// until the task is cancelled.
    package func run() async {
        // The outer nil means that nothing was reported yet; the inner nil means that the node was reported ready.
        var reportedProblem: String?? = nil
        var reportedPressures: [String]?
        var reportedDevices: [String: DeviceCount] = [:]
        var reportedTrials: TrialReport?
        var nextUpdateAt: Nanoseconds = 0
        var retry = StatusRetryDelay()
        while !Task.isCancelled {
            let now = Clock.steady()
            let (problem, isStarting) = await readiness()
            let hasCIDR = state.withLock { $0.podCIDRs?.isEmpty == false }
            let (pressures, devices, trials) = (pressures(), devices(), trialReport)
            let hasChanged =
                reportedProblem != .some(problem) || reportedPressures != pressures || reportedDevices != devices
            if hasChanged || reportedTrials != trials || now >= nextUpdateAt || !hasCIDR {
                let outcome = await updateStatus(problem, pressures, now, isStarting: isStarting)
                retry.record(outcome)
                if outcome == .written {
                    reportedProblem = .some(problem)
                    (reportedPressures, reportedDevices, reportedTrials) = (pressures, devices, trials)
                    nextUpdateAt = now &+ configuration.statusUpdateEvery
                }
            }
            let isSteady = problem == nil && hasCIDR && reportedProblem == .some(nil)
            do {
                try await isSteady ? Beat.sleep(atMost: .seconds(1)) : Task.sleep(for: .nanoseconds(retry.delay))
            } catch { return }
        }
    }

    /// Why the node is not ready, worded as in Kubernetes, and whether the kubelet has just started and does not know
    /// the runtime's health yet. Both describe one moment, because the first poll of the pods can end at any time.
    private func readiness() async -> (problem: String?, isStarting: Bool) {
        do throws(RuntimeError) {
            let conditions = try await runtime.conditions()
            await refreshCgroupDriver()
            state.withLock {
                $0.health.recordConditions(conditions, groupProblem: cgroupDriver.problem, now: Clock.steady())
            }
        } catch {
            cgroupDriver.recordUnreachable()
            if error.isDeadlineExceeded { state.withLock { $0.health.recordHang() } }
            logger.debug("the runtime does not answer", metadata: ["error": "\(error)"])
        }
        if isShuttingDown() { return ("node is shutting down", false) }
        if let problem = configuration.runtimeProblem() { return ("container runtime not ready: \(problem)", false) }
        let (polledAt, now) = (polledAt(), Clock.steady())
        let (health, startedAt) = state.withLock { ($0.health, $0.startedAt) }
        let problem: String? =
            health.problem(polledAt: polledAt, now: now)
            ?? configuration.networkProblem().map { "pod network not ready: \($0)" }
        return (problem, health.isLearning(polledAt: polledAt, after: now &- startedAt, now: now))
    }

    /// Refreshes the runtime's cgroup driver. If that call fails, the driver stays as it was.
    private func refreshCgroupDriver() async {
        do throws(RuntimeError) { try await cgroupDriver.refresh(through: runtime) } catch {
            logger.debug("failed to get the runtime's cgroup driver", metadata: ["error": "\(error)"])
        }
    }

    /// Creates or updates the Node. `problem` is why it is not ready. `.written` also means that no write was needed.
    private func updateStatus(
        _ problem: String?, _ pressures: [String]?, _ now: Nanoseconds, isStarting: Bool
    ) async -> StatusRetryDelay.Outcome {
        do throws(StatusError) {
            let node = try await ensureRegistered()
            onNode(node)
            reportDuplicateNode(node, now)
            updatePodCIDRs(node)
            // Do not report NotReady just because the kubelet has restarted. That would taint the node.
            if isStarting, NodeObject.isReady(node) { return .missed }
            let (report, time) = (await makeReport(problem, pressures, of: node), Clock.now())
            var status = NodeObject.status(report, configuration, old: node["status"] ?? [:], now: time)
            if state.withLock({ $0.runtimeVersion == nil }) { Self.keepRuntimeFields(of: node, in: &status) }
            var patch: JSON = ["metadata": ["resourceVersion": .string(node.resourceVersion)]]
            if let trials = trialReport {
                status = trials.added(to: status, now: time, isCordoned: node["spec", "unschedulable"] == true)
                let failures: String? = trials.annotation(for: node)
                if failures != node.annotations[NodeTrial.annotation] {
                    patch["metadata", "annotations", NodeTrial.annotation] = .some(
                        failures.map(JSON.string) ?? JSON.null)
                }
            }
            let reportedAt = state.withLock { $0.reportedAt }
            let isDue =
                (now &- reportedAt) >= configuration.statusReportEvery || patch["metadata", "annotations"] != .none
            guard isDue || NodeObject.differs(status, node["status"] ?? [:]) else { return .written }
            patch["status"] = status
            let written = try await client.patch(
                .nodes, namespace: nil, name: configuration.nodeName, subresource: "status", type: .merge, patch)
            updatePodCIDRs(written)
            reportReadiness(problem == nil, now)
            return .written
        } catch  where error.isConflict {
            // A conflict is expected, because controllers write taints and the pod CIDR. The next attempt rereads the
            // Node.
            logger.debug("the node changed meanwhile", metadata: ["error": "\(error)"])
            return .missed
        } catch {
            logger.info("failed to write the node's status", metadata: ["error": "\(error)"])
            // A client error would recur. 429 (Too Many Requests) and server errors are temporary.
            return (400..<429).contains(error.code) ? .refused : .missed
        }
    }

    /// Notes that the status was written, and records an event if the readiness has changed.
    private func reportReadiness(_ isReady: Bool, _ now: Nanoseconds) {
        let changed = state.withLock { state in
            state.reportedAt = now
            defer { state.wasReady = isReady }
            return state.wasReady != isReady
        }
        guard changed else { return }
        let name = configuration.nodeName
        let reason = isReady ? "NodeReady" : "NodeNotReady"
        events.record(reference, reason: reason, message: "Node \(name) status is now: \(reason)", through: client)
    }

    /// Reports that another machine acts as this node, for example from a cloned disk. Each pod then runs on both
    /// machines, and they overwrite each other's status.
    private func reportDuplicateNode(_ node: JSON, _ now: Nanoseconds) {
        let reportedBootID = node["status", "nodeInfo", "bootID"]?.string ?? ""
        guard !reportedBootID.isEmpty, !facts.bootID.isEmpty, reportedBootID != facts.bootID else { return }
        // A restore brings back reports of this machine's own earlier boots.
        let ready: JSON? = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
        let startTime: Nanoseconds = Clock.now() &- (now &- state.withLock { $0.startedAt })
        let reportTime: Nanoseconds? = ready?["lastHeartbeatTime"]?.string.flatMap(TimeText.parse)
        if let reportTime, reportTime < startTime &- .seconds(5) { return }
        let shouldReport = state.withLock { state in
            // Ignore the boot ID until the first report, because it may be this machine's own from before a reboot.
            guard state.wasReady != nil,
                state.duplicateReportedAt.map({ now &- $0 >= Self.duplicateReportInterval }) ?? true
            else {
                return false
            }
            state.duplicateReportedAt = now
            return true
        }
        guard shouldReport else { return }
        let address = node["status", "addresses"]?.elements.first?["address"]?.string ?? "an unknown address"
        let message =
            "Another machine, at \(address), reports as this node: each of its pods runs twice. Stop one of them, remove "
            + "its data and join it under another name"
        logger.error("\(message)")
        events.record(reference, warning: true, reason: "DuplicateNode", message: message, through: client)
    }

    /// The Node as the subject of events. As in Kubernetes, its name also serves as the UID.
    private var reference: ObjectReference {
        ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: configuration.nodeName, uid: configuration.nodeName,
            resourceVersion: "")
    }

    /// Returns the Node, after registering it or adding missing labels and annotations if necessary.
    private func ensureRegistered() async throws(StatusError) -> JSON {
        let name = configuration.nodeName
        var node: JSON
        do throws(StatusError) {
            node = try await client.get(.nodes, namespace: nil, name: name)
        } catch  where error.isNotFound && configuration.registersNode {
            node = try await createNode()
        }
        state.withLock { $0.nodeUID = node.uid }
        let isFirst = state.withLock { !$0.areStartupLabelsApplied }
        if let patch = NodeObject.additions(to: node, configuration, facts, isFirst: isFirst) {
            node = try await client.patch(
                .nodes, namespace: nil, name: name, subresource: nil, type: .merge, patch)
        }
        if let patch = trials()?.labelPatch(for: node) {
            node = try await client.patch(.nodes, namespace: nil, name: name, subresource: nil, type: .merge, patch)
        }
        if isFirst {
            state.withLock { $0.areStartupLabelsApplied = true }
            logDifferingLabels(node)
        }
        return node
    }

    /// Logs the configured labels that have a different value on the Node. The Node's value is kept, because an
    /// administrator may have changed it.
    private func logDifferingLabels(_ node: JSON) {
        for (key, value) in configuration.labels.sorted(by: { $0.key < $1.key }) where node.labels[key] != value {
            let command = "kubectl label node \(configuration.nodeName) --overwrite \(key)=\(value)"
            logger.notice("the node keeps its label \(key)=\(node.labels[key] ?? ""); to change it: \(command)")
        }
    }

    private func createNode() async throws(StatusError) -> JSON {
        events.record(reference, reason: "Starting", message: "Starting kubelet.", through: client)
        do throws(StatusError) {
            return try await client.create(.nodes, namespace: nil, NodeObject.new(configuration, facts))
        } catch  where error.isAlreadyExists {
            return try await client.get(.nodes, namespace: nil, name: configuration.nodeName)
        }
    }

    private func updatePodCIDRs(_ node: JSON) {
        var cidrs = (node["spec", "podCIDRs"]?.elements ?? []).compactMap(\.string)
        if cidrs.isEmpty, let single = node["spec", "podCIDR"]?.string?.nonEmpty { cidrs = [single] }
        let changed = state.withLock { exchange(&$0.podCIDRs, with: cidrs) != cidrs }
        if changed { onPodCIDRs(cidrs) }
    }

    /// A kubelet that the runtime has never answered leaves the fields about the runtime as they are.
    private static func keepRuntimeFields(of node: JSON, in status: inout JSON) {
        guard let old = node["status"], let version = old["nodeInfo", "containerRuntimeVersion"] else { return }
        for field in ["images", "runtimeHandlers", "features"] { status[field] = old[field] }
        status["nodeInfo", "containerRuntimeVersion"] = version
    }

    private func makeReport(_ problem: String?, _ pressures: [String]?, of node: JSON) async -> NodeReport {
        var report = NodeReport()
        report.hasCloudAddresses = configuration.cloud.managesAddresses(of: node)
        report.facts = facts
        report.problem = problem
        // Until the first measurement, the pressures of an earlier kubelet process hold.
        report.pressures =
            pressures
            ?? (node["status", "conditions"]?.elements ?? []).filter { $0["status"] == "True" }
            .compactMap { $0["type"]?.string }.filter { $0.hasSuffix("Pressure") }
        report.devices = devices()
        report.volumesInUse = volumesInUse()
        do throws(RuntimeError) {
            let known = state.withLock { $0.runtimeVersion }
            let version = if let known { known } else { try await runtime.version() }
            let abilities = try await runtime.abilities()
            let images = try await runtime.images()
            state.withLock { ($0.runtimeVersion, $0.images, $0.abilities) = (version, images, abilities) }
        } catch {
            logger.debug("the runtime does not answer", metadata: ["error": "\(error)"])
        }
        // While the runtime does not answer, the last known values are reported.
        (report.runtime, report.images, report.abilities) = state.withLock {
            ($0.runtimeVersion ?? RuntimeVersion(), $0.images, $0.abilities)
        }
        report.images = SpareDigests(of: node).tagged(report.images)
        return report
    }
}
