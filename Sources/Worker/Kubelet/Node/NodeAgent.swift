// Maintains the Node object: registers it, reports its status, and passes the pod CIDR to the network layer.
// `NodeLease` renews the Lease separately. The node is ready only while the runtime and its network are. It retries
// forever, because the API may be down for hours.
import API
import CRI
import Logging
import NodeHost
import Pods
import Synchronization
import System

package final class NodeAgent: Sendable {
    /// For up to this long after a restart, the kubelet leaves a Ready node's status alone while it waits for the
    /// runtime.
    private static let startMax: Nanoseconds = .seconds(10)
    /// The interval between events about another machine that acts as this node.
    private static let duplicateReportInterval: Nanoseconds = .seconds(3600)
    private let configuration: KubeletConfiguration
    private let facts: MachineFacts
    private let client: any ObjectClient
    private let runtime: any ContainerRuntime
    private let groups: RuntimeGroups
    private let polledAt: @Sendable () -> Nanoseconds?
    private let pressures: @Sendable () -> [String]
    private let devices: @Sendable () -> [String: DeviceCount]
    private let volumesInUse: @Sendable () -> [String]
    private let events: EventRecorder
    private let logger: Logger
    private let isShuttingDown: @Sendable () -> Bool
    private let onNode: @Sendable (JSON) -> Void
    private let onPodCIDRs: @Sendable ([String]) -> Void

    private struct State {
        var podCIDRs: [String] = []
        var reportedAt: Nanoseconds = -.seconds(86_400)
        var wasReady: Bool?
        var nodeUID = ""
        /// Whether the one-time update at startup, which adds the configured labels, has been applied to the Node.
        var isCompleted = false
        var runtimeVersion: RuntimeVersion?
        var abilities = RuntimeAbilities()
        var images: [Image] = []
        var health = RuntimeHealth()
        var startedAt = Clock.steady()
        var duplicateReportedAt: Nanoseconds?
    }
    private let state = Mutex(State())

    package init(
        configuration: KubeletConfiguration, facts: MachineFacts, client: any ObjectClient,
        runtime: any ContainerRuntime, groups: RuntimeGroups,
        polledAt: @escaping @Sendable () -> Nanoseconds?, pressures: @escaping @Sendable () -> [String],
        devices: @escaping @Sendable () -> [String: DeviceCount],
        volumesInUse: @escaping @Sendable () -> [String], isShuttingDown: @escaping @Sendable () -> Bool,
        events: EventRecorder, logger: Logger, onNode: @escaping @Sendable (JSON) -> Void,
        onPodCIDRs: @escaping @Sendable ([String]) -> Void
    ) {
        self.configuration = configuration
        self.facts = facts
        self.client = client
        self.runtime = runtime
        self.groups = groups
        self.polledAt = polledAt
        self.pressures = pressures
        self.devices = devices
        self.volumesInUse = volumesInUse
        self.events = events
        self.logger = logger
        self.isShuttingDown = isShuttingDown
        self.onNode = onNode
        self.onPodCIDRs = onPodCIDRs
    }

    /// The Node's UID; empty until the node is registered.
    package var nodeUID: String { state.withLock { $0.nodeUID } }

    // MARK: status

    /// Reports often until the node is ready, then at the configured interval, and at once when readiness changes. Runs
    /// until the task is cancelled.
    package func run() async {
        var problemTold: String?? = nil
        var pressuresTold: [String] = []
        var devicesTold: [String: DeviceCount] = [:]
        var nextAt: Nanoseconds = 0
        var pace = ReportPace()
        while !Task.isCancelled {
            let now = Clock.steady()
            let problem = await problem()
            let hasCIDR = state.withLock { !$0.podCIDRs.isEmpty }
            let (pressures, devices) = (pressures(), devices())
            let hasChanged = problemTold != .some(problem) || pressuresTold != pressures || devicesTold != devices
            if hasChanged || now >= nextAt || !hasCIDR {
                let outcome = await report(problem, pressures, now)
                pace.note(outcome)
                if outcome == .written {
                    problemTold = .some(problem)
                    (pressuresTold, devicesTold) = (pressures, devices)
                    nextAt = now &+ configuration.statusUpdateEvery
                }
            }
            let isSettled = problem == nil && hasCIDR && problemTold == .some(nil)
            do { try await Task.sleep(for: .nanoseconds(isSettled ? .second : pace.pause)) } catch { return }
        }
    }

    /// Why the node is not ready, worded as in Kubernetes.
    private func problem() async -> String? {
        do throws(RuntimeError) {
            let conditions = try await runtime.conditions()
            await lookAtGroups()
            state.withLock { $0.health.answered(conditions, groupProblem: groups.problem, now: Clock.steady()) }
        } catch {
            groups.wasAway()
            logger.debug("the runtime does not answer", metadata: ["error": "\(error)"])
        }
        if isShuttingDown() { return "node is shutting down" }
        let problem = state.withLock { $0.health.problem(polledAt: polledAt(), now: Clock.steady()) }
        return problem ?? configuration.networkProblem().map { "pod network not ready: \($0)" }
    }

    /// Refreshes the runtime's cgroup driver. If that call fails, the driver stays as it was.
    private func lookAtGroups() async {
        do throws(RuntimeError) { try await groups.look() } catch {
            logger.debug("the runtime does not tell its cgroup driver", metadata: ["error": "\(error)"])
        }
    }

    /// Creates or updates the Node.
    private func report(
        _ problem: String?, _ pressures: [String], _ now: Nanoseconds
    ) async -> ReportPace.Outcome {
        do throws(StatusError) {
            let node = try await registered()
            onNode(node)
            reportDuplicateNode(node, now)
            noteCIDRs(node)
            // Do not report NotReady just because the kubelet has restarted. That would remove running pods from
            // Services.
            if isStarting(now), NodeObject.isReady(node) { return .missed }
            let status = NodeObject.status(
                await makeReport(problem, pressures, of: node), configuration, old: node["status"] ?? [:],
                now: Clock.now())
            let isDue = now &- state.withLock { $0.reportedAt } >= configuration.statusReportEvery
            guard isDue || NodeObject.differs(status, node["status"] ?? [:]) else { return .written }
            let patch: JSON = ["metadata": ["resourceVersion": .string(node.resourceVersion)], "status": status]
            let written = try await client.patch(
                .nodes, namespace: nil, name: configuration.nodeName, subresource: "status", type: .merge, patch)
            noteCIDRs(written)
            reportReadiness(problem == nil, now)
            return .written
        } catch  where error.isConflict {
            // A conflict is expected, because controllers write taints and the pod CIDR. The next attempt rereads the
            // Node.
            logger.debug("the node changed meanwhile", metadata: ["error": "\(error)"])
            return .missed
        } catch {
            logger.info("failed to write the node's status", metadata: ["error": "\(error)"])
            return (400..<429).contains(error.code) ? .refused : .missed
        }
    }

    /// Whether the kubelet has just started and does not know the runtime's health yet.
    private func isStarting(_ now: Nanoseconds) -> Bool {
        state.withLock { now &- $0.startedAt < Self.startMax && !$0.health.isKnown(polledAt: polledAt()) }
    }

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
        let boot = node["status", "nodeInfo", "bootID"]?.string ?? ""
        guard !boot.isEmpty, !facts.bootID.isEmpty, boot != facts.bootID else { return }
        let hasChanged = state.withLock { state in
            // Ignore the boot ID until the first report, because it may be this machine's own from before a reboot.
            guard state.wasReady != nil,
                state.duplicateReportedAt.map({ now &- $0 >= Self.duplicateReportInterval }) ?? true
            else {
                return false
            }
            state.duplicateReportedAt = now
            return true
        }
        guard hasChanged else { return }
        let address = node["status", "addresses"]?.elements.first?["address"]?.string ?? "an unknown address"
        let message =
            "Another machine, at \(address), reports as this node: each of its pods runs twice. Stop one of them, remove "
            + "its data and join it under another name"
        logger.error("\(message)")
        events.record(reference, warning: true, reason: "DuplicateNode", message: message, through: client)
    }

    private var reference: ObjectReference {
        ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: configuration.nodeName, uid: configuration.nodeName,
            resourceVersion: "")
    }

    /// Returns the Node, after registering it or adding missing labels and annotations if necessary.
    private func registered() async throws(StatusError) -> JSON {
        let name = configuration.nodeName
        var node: JSON
        do throws(StatusError) {
            node = try await client.get(.nodes, namespace: nil, name: name)
        } catch  where error.isNotFound && configuration.registersNode {
            node = try await create()
        }
        state.withLock { $0.nodeUID = node.uid }
        let isFirst = state.withLock { !$0.isCompleted }
        if let patch = NodeObject.additions(to: node, configuration, facts, isFirst: isFirst) {
            node = try await client.patch(
                .nodes, namespace: nil, name: name, subresource: nil, type: .merge, patch)
        }
        if isFirst {
            state.withLock { $0.isCompleted = true }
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

    private func create() async throws(StatusError) -> JSON {
        events.record(reference, reason: "Starting", message: "Starting kubelet.", through: client)
        do throws(StatusError) {
            return try await client.create(.nodes, namespace: nil, NodeObject.new(configuration, facts))
        } catch  where error.isAlreadyExists {
            return try await client.get(.nodes, namespace: nil, name: configuration.nodeName)
        }
    }

    private func noteCIDRs(_ node: JSON) {
        var cidrs = (node["spec", "podCIDRs"]?.elements ?? []).compactMap(\.string)
        if cidrs.isEmpty, let one = node["spec", "podCIDR"]?.string?.nonEmpty { cidrs = [one] }
        let changed = state.withLock { state in
            defer { state.podCIDRs = cidrs }
            return state.podCIDRs != cidrs && !cidrs.isEmpty
        }
        if changed { onPodCIDRs(cidrs) }
    }

    private func makeReport(_ problem: String?, _ pressures: [String], of node: JSON) async -> NodeReport {
        var report = NodeReport()
        report.hasCloudAddresses = configuration.cloud.owns(node)
        report.facts = facts
        report.problem = problem
        report.pressures = pressures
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
        return report
    }
}
