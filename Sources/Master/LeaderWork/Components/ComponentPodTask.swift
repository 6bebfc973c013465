// The leading master's loop that represents every host's components as pods in kube-system. It polls each host's health
// and writes what has changed. Nodes and pods come from the controllers' caches. Every step is idempotent.
import API
import Controllers
import Health
import Logging
import MasterSetup
import NIOCore
import NetHTTP
import Polling

package final class ComponentPodTask: LeaderTask {
    package static let taskName = LeaderTaskName.components
    static let period: Duration = .seconds(5)
    /// The maximum number of workers that are queried concurrently.
    private static let concurrentProbesMax = 32
    /// The health port of a worker's service proxy, the same as kube-proxy's.
    private static let proxyHealthPort = 10256
    private let http: HTTPClient
    private let surveyor: MasterSurveyor
    private let version: String
    private let caches: Caches
    private let logger: Logger
    private let task = RestartableTask()

    /// `version` is the version of this program.
    package init(surveyor: MasterSurveyor, version: String, caches: Caches, group: any EventLoopGroup, logger: Logger) {
        http = HTTPClient(configuration: HTTPClientConfiguration(), group: group, logger: logger)
        self.surveyor = surveyor
        self.version = version
        self.caches = caches
        self.logger = logger
    }

    package func begin(_ term: LeaderTerm) { task.begin { await self.run(term.client) } }

    package func end() { task.end() }

    package func close() async { await http.shutdown() }

    private func run(_ client: any ObjectClient) async {
        // Wait for current caches, because a node's version decides whether it gets component pods.
        await client.bringUpToDate([caches.nodes.copy, caches.pods.copy])
        await Periodic(every: Self.period).run {
            do throws(StatusError) { try await reconcile(client) } catch { if !error.isConflict { throw error } }
        } onNewFailure: {
            logger.warning("failed to update the component pods: \($0)")
        }
    }

    /// Probes all hosts once, and creates or updates the pods that are out of date.
    private func reconcile(_ client: any ObjectClient) async throws(StatusError) {
        let survey: MasterSurvey = await surveyor.survey(age: Self.period)
        let masters: [MasterEvidence] = survey.masters.filter { master in
            survey.members.contains { $0.name == master.name }
        }
        let nodes = caches.nodes.all
        // Skip nodes of any other version, because an older kubelet would try to run these pods.
        let nodesOfOtherVersions = Set(nodes.filter { $0.kubeletVersion != version }.map(\.name))
        var hosts: [ComponentHost] = masters.filter { !nodesOfOtherVersions.contains($0.name) }.map {
            host($0.name, $0)
        }
        for master in masters {
            let name: String = ComponentPod.nodeBesideKubelet(master.name)
            // A Node has no version until its first report.
            guard let kubelet = caches.nodes.get(master.name)?.kubeletVersion.nonEmpty,
                !masters.contains(where: { $0.name == name })
            else { continue }
            var unneeded = ComponentHost(role: .master, name: name, address: master.host)
            unneeded.isWithoutComponents = true
            hosts.append(kubelet.contains("+tern") ? unneeded : host(name, master))
        }
        hosts += await probeWorkers(
            nodes.filter { !nodesOfOtherVersions.contains($0.name) && !$0.internalAddress.isEmpty })
        let plan = ComponentPods(now: Timestamp.text(Timestamp.nowSeconds()))
        let names = plan.outdated(hosts) { caches.pods.get("\(ComponentPod.namespace)/\($0)") }
        var present: [String: JSON] = [:]
        for name in names {
            do throws(StatusError) {
                present[name] = try await client.get(.pods, namespace: ComponentPod.namespace, name: name)
            } catch { guard error.isNotFound else { throw error } }
        }
        for change in plan.changes(hosts, among: names, present: present) { try await apply(change, client) }
    }

    private func apply(_ change: ComponentPods.Change, _ client: any ObjectClient) async throws(StatusError) {
        let namespace = ComponentPod.namespace
        switch change {
        case .create(let pod): _ = try await client.create(.pods, namespace: namespace, pod)
        case .updateStatus(let pod):
            _ = try await client.updateStatus(.pods, namespace: namespace, name: pod.name, pod)
        case .remove(let name, let uid):
            try await client.delete(
                .pods, namespace: namespace, name: name, DeleteOptions(gracePeriodSeconds: 0, uid: uid))
        }
    }

    // MARK: - Health

    private func host(_ name: String, _ master: MasterEvidence) -> ComponentHost {
        var host = ComponentHost(role: .master, name: name, address: master.host)
        host.failedChecks = master.report.map { Set($0.failedChecks.keys) }
        host.startedAt = master.report?.startedAt.map { Timestamp.text($0) }
        return host
    }

    /// Polls the workers concurrently, because an unreachable one takes until the timeout.
    private func probeWorkers(_ nodes: [NodeView]) async -> [ComponentHost] {
        await withTaskGroup(of: ComponentHost.self) { group in
            var hosts: [ComponentHost] = []
            for (index, node) in nodes.enumerated() {
                if index >= Self.concurrentProbesMax, let host = await group.next() { hosts.append(host) }
                group.addTask { await self.probeWorker(node) }
            }
            for await host in group { hosts.append(host) }
            return hosts.sorted { $0.name < $1.name }
        }
    }

    private func probeWorker(_ node: NodeView) async -> ComponentHost {
        var host = ComponentHost(role: .worker, name: node.name, address: node.internalAddress)
        (host.nodeUID, host.isWithoutComponents) = (node.uid, node.traits.contains(.hasForeignProxy))
        guard !host.isWithoutComponents else { return host }
        let endpoint = HTTPEndpoint(host: host.address, port: Self.proxyHealthPort, isSecure: false)
        do {
            let response = try await http.send(
                HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: .seconds(2)))
            let health: JSON = try JSON.parse(Array(response.body.readableBytesView))
            host.failedChecks = health["healthy"] == true ? [] : ["proxy"]
            host.startedAt = health["startedAt"]?.string
        } catch {
            logger.debug("a host does not answer", metadata: ["host": "\(host.address)", "error": "\(error)"])
        }
        return host
    }
}
