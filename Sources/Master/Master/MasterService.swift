// A master's own HTTP endpoints under `/tern/`, such as the store's status for `tern status` and the member commands.
// They need RBAC permission for the path (`nonResourceURLs`). The exceptions are the CA certificate, which a joining
// node verifies against its hash, `AuthorityProof`, the verdict, `ReturningNodes` and `HeartbeatService`. All other
// requests go to the API server.
import API
import APIClient
import APIServer
import Access
import Admission
import Encryption
import Health
import Identity
import KVCore
import KVReplica
import LeaderWork
import MasterSetup
import Monitoring
import NIOCore
import NetHTTP
import NetPKI
import Objects
import Operations
import ProcessLog
import Raft
import Serving
import Synchronization
import Turns

struct MasterService: HTTPService {
    private static let prefix = "/tern/"
    /// A client may read these with the right to monitor, or with a role for the path.
    private static let monitorPaths: Set<String> = [
        Verdict.mastersPath, HistoryStore.path, Turn.path, APIServer.scrapeTargetsPath
    ]
    /// The report names the webhooks that have refused a request within this time.
    private static let refusalSeconds: Double = 120
    let server: APIServer
    let replica: Replica
    /// PEM of the cluster's CA.
    let authorityPEM: String
    let configuration: MasterConfiguration
    /// Serves the rotation of the CAs and the token key.
    let keys: KeyService
    /// Knows whether this master has the keys that decrypt the stored values.
    let keyCheck: KeyCheck
    let cacheStatus: CacheStatus
    let monitor: LoopMonitor
    let serving: ServingCertificate
    let trials: MasterTrials
    let history: HistoryTask
    let notifier: Notifier
    let returning: ReturningNodes
    let heartbeats: HeartbeatService
    let health: HealthWatch
    let dashboard: Dashboard
    let surveyor: MasterSurveyor
    let probes: WorkerProbes
    let webhooks: WebhookMetrics
    let quota: QuotaKeeper
    let stop: PlannedStop
    private let startedAt = Timestamp.text(Timestamp.nowSeconds())

    private static func isHandledHere(_ path: String) -> Bool {
        path.hasPrefix(prefix) || path.hasPrefix(ComponentLogs.prefix)
    }

    private var logs: ComponentLogs {
        ComponentLogs(
            configuration.log, host: configuration.name, components: Set(ComponentHost.Role.master.components))
    }

    func streamsBody(of head: HTTPRequest) -> Bool {
        !Self.isHandledHere(head.path) && server.streamsBody(of: head)
    }

    func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void
    ) {
        // A returning node has no valid credentials, so only a small body is taken.
        if head.method == "POST", head.path == NodeKeys.returnPath,
            let bytes = head.header("content-length").flatMap({ Int($0) }), bytes <= ReturningNodes.certificateBytesMax
        {
            return decide(.admitted(party: "system:anonymous", context: nil))
        }
        if HeartbeatService.isPermitted(head) {
            return decide(.admitted(party: head.clientCertificate?.commonName ?? "", context: nil))
        }
        server.admit(head, on: eventLoop, decide)
    }

    /// Routes a request. `server.record` audits it without authorization; `server.permit` checks RBAC as well. A
    /// certificate's `isUser` means that the cluster's CA verified it, so that its subject is the user.
    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard Self.isHandledHere(request.path) else {
            if request.path == "/livez" { probes.hear(request) }
            if stop.refuses(request, response) { return }
            guard let reason = notServingReason else { return server.respond(to: request, response) }
            return server.record(request, response) { WaitingService.respond(to: request, response, reason) }
        }
        if HeartbeatService.isPermitted(request) {
            // The other masters must not send workers to this one unless it serves.
            if request.path == Rebalancer.path, let reason = notServingReason ?? replica.outage?.reason {
                return WaitingService.respond(to: request, response, reason)
            }
            return heartbeats.respond(to: request, response)
        }
        if HealthAnswer.isAsked(request) { return server.record(request, response) { sendVerdict(request, response) } }
        if request.method == "GET", request.path == "/tern/ca" {
            return server.record(request, response) {
                response.send(
                    status: 200, headers: [("content-type", "application/x-pem-file")],
                    body: ByteBuffer(string: authorityPEM))
            }
        }
        if request.method == "GET", request.path == FoundingAnswer.path {
            return server.record(request, response) { sendProof(request, response) }
        }
        if request.method == "POST", request.path == NodeKeys.returnPath {
            return server.record(request, response) { welcome(String(buffer: request.body), response) }
        }
        if let config = NodeConfig(request) { return server.record(request, response) { send(config, response) } }
        // Any node may read the cluster settings, without an RBAC role.
        if request.method == "GET", request.path == ClusterSettings.path, let node = request.clientCertificate,
            node.isUser, node.organizations.contains("system:nodes")
        {
            return server.record(request, response) {
                // The node would save an outdated list of masters.
                if let outage = replica.outage { return WaitingService.respond(to: request, response, outage.reason) }
                sendJSON(response, 200, withKeys(settings), more: heartbeats.rebalancer.settingsHeaders())
            }
        }
        if request.path == MasterReport.path, request.query(MasterSurveyor.roundParameter) != nil,
            Self.isFromMaster(request)
        {
            return serve(request, response)
        }
        if Self.isFromMaster(request) { return server.record(request, response) { serve(request, response) } }
        guard request.method == "GET", Self.monitorPaths.contains(request.path) else {
            return server.permit(request, response) { serve(request, response) }
        }
        server.permitMonitor(request, response) { access in
            guard access == .details else { return server.permit(request, response) { serve(request, response) } }
            server.record(request, response) { serve(request, response) }
        }
    }

    /// Whether this is a master-to-master request. It needs no RBAC role, because masters must reach each
    /// other before any role exists.
    private static func isFromMaster(_ request: HTTPRequest) -> Bool {
        guard request.method == "GET", let master = request.clientCertificate, master.isUser else { return false }
        return switch master.commonName {
        case Authenticator.kubeletClientName: request.path.hasPrefix(ComponentLogs.prefix)
        case Bootstrap.masterName: [MasterReport.path, Dashboard.writesPath].contains(request.path)
        default: false
        }
    }

    /// Handles a request that has been authorized.
    private func serve(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        if request.method == "GET", let component = logs.component(of: request.path) {
            Task { await logs.serve(component, request, response) }
            return
        }
        if request.path.hasPrefix("/tern/machine"), let control = configuration.machine.control {
            return control.respond(to: request, response)
        }
        switch (request.method, request.path) {
        case (_, NodeHeartbeat.path): heartbeats.respond(to: request, response)
        case ("GET", MasterReport.path):
            var report = status()
            if request.query(MasterReport.verdictParameter) != nil { report["health"] = health.verdict.tree }
            sendJSON(response, 200, report)
        case ("GET", Verdict.mastersPath):
            Task { sendJSON(response, 200, dashboard.masters(await surveyor.survey(age: .zero))) }
        case (_, Turn.path):
            Task {
                let answer = await TurnDesk(replica, surveyor).answer(request)
                sendJSON(response, answer.code, answer.body)
            }
        case ("GET", HistoryStore.path):
            do throws(StatusError) {
                sendJSON(response, 200, try HistoryStore(replica).answer(since: request.query("since")))
            } catch { sendJSON(response, error.code, error.status) }
        case ("GET", APIServer.scrapeTargetsPath):
            Task {
                do throws(StatusError) { sendJSON(response, 200, try await server.scrapeTargets()) } catch {
                    sendJSON(response, error.code, error.status)
                }
            }
        case ("GET", Dashboard.writesPath):
            sendJSON(response, 200, .array(server.writes(ofPod: request.query("pod") ?? "")))
        case ("GET", ClusterSettings.path):
            var shared = settings
            shared.share(configuration.machine.ownFlags)
            sendJSON(response, 200, withKeys(shared))
        case ("GET", KeyService.path):
            var (status, body) = keys.report()
            (body["name"], body["startedAt"]) = (.string(configuration.name), .string(startedAt))
            sendJSON(response, status, body)
        case ("POST", KeyService.path): receiveKeys(request, response)
        case ("POST", NoticeSettings.Slot.current.testPath):
            Task { sendJSON(response, 200, await notifier.test(.current)) }
        case ("POST", NoticeSettings.Slot.proposal.testPath):
            Task { sendJSON(response, 200, await notifier.test(.proposal)) }
        case ("DELETE", "/tern/set-aside"): forgetStrikes(response)
        case ("POST", "/tern/transfer"): transfer(to: request.query("to"), response)
        default: sendJSON(response, 404, ["error": "no such path"])
        }
    }

    private func sendVerdict(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        server.permitMonitor(request, response) { access in
            HealthAnswer.send(health.verdict, withDetails: access == .details, to: request, response)
        }
    }

    /// The answer to `/tern/status`.
    func status() -> JSON {
        var status = MasterStatus.json(replica.status)
        var vitals = health.vitals(replica.status, notServing: notServingReason)
        vitals.quotaBytes = quota.ownBytes
        status["vitals"] = vitals.tree
        status["failedChecks"] = JSON(notServingReason.map { ["membership": $0] } ?? server.failedChecks)
        status["build"] = JSON(ProgramBuild.metricLabels(of: configuration.build))
        status["time"] = .double(Timestamp.nowSeconds())
        status["apiPort"] = .int(Int64(configuration.apiPort))
        for (name, count) in webhooks.refusals(since: Timestamp.nowSeconds() - Self.refusalSeconds) where count > 0 {
            status["webhookRefusals", name] = .int(Int64(count))
        }
        status["unavailableAPIServices"] = .array(server.catalogue.current.unavailableServices.map { .string($0) })
        status["startedAt"] = .string(startedAt)
        status["offsite"] = OffsiteStanding(in: replica)?.tree
        if let address = serving.names.sharedAddress {
            status["apiAddress", "address"] = .string(address.description)
            status["apiAddress", "isHeld"] = configuration.machine.hasAddress(address).map { .bool($0) }
        }
        status["trials"] = .array((trials.current + health.kubeletTrials).map(\.tree))
        if replica.view().get(Key(ClusterConfig.key)) != nil { status[ClusterConfig.statusField] = true }
        status["journal"] = history.report
        status["hasFilledCaches"] = .bool(cacheStatus.isFilled)
        for (resource, loops) in cacheStatus.waits.sorted(by: { $0.key < $1.key }) {
            status["cacheWaits", resource] = .array(loops.sorted().map { .string($0) })
        }
        status["loops"] = .array(
            monitor.troubles.map {
                [
                    "loop": .string($0.item.loop), "object": .string($0.item.key), "state": .string($0.kind.rawValue),
                    "reason": .string($0.reason)
                ]
            })
        return status
    }

    /// The reason why this master cannot serve yet; nil if it can.
    private var notServingReason: String? {
        if !replica.hasJoined {
            return "it has not received the cluster's state yet, or was removed from the cluster"
        }
        if configuration.standIn?.isBootstrapped.load(ordering: .acquiring) == false {
            return keyCheck.problem ?? "it is creating the default objects"
        }
        return keyCheck.problem
    }

    /// The cluster settings for workers. Their list of masters leaves out learners and the witness.
    private var settings: ClusterSettings {
        var settings = configuration.clusterSettings
        settings.masters = replica.status.members.filter { $0.role == .voter && !$0.isWitness }
            .map { "\($0.host.bracketed):\(configuration.apiPort)" }.sorted()
        return settings
    }

    /// The cluster settings, including the keys that nodes must trust and use from now on.
    private func withKeys(_ settings: ClusterSettings) -> JSON {
        var json = settings.tree
        json[NodeKeys.authorities] = .string(authorityPEM)
        json[NodeKeys.tokenKey] = .string(keys.keysInUse[.serviceAccounts]?.signer ?? "")
        return json
    }

    /// Installs the key files that `tern keys` sends, and restarts this master once the response has been sent.
    private func receiveKeys(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard KeyService.isSender(request.clientCertificate) else {
            return sendJSON(response, 403, ["error": "only 'tern keys' with an identity directory may send keys"])
        }
        Task {
            let outcome = keys.handleUpload(request.body, of: request.query(KeyService.keyParameter))
            sendJSON(response, outcome.status, outcome.body)
            if outcome.status == 200 { response.onSent { keys.restartProcess() } }
        }
    }

    private func send(_ config: NodeConfig, _ response: HTTPResponseWriter) {
        Task {
            let answer: (code: Int, body: JSON) = await config.answer(replica, server.client())
            sendJSON(response, answer.code, answer.body)
        }
    }

    private func sendProof(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        if let reason = notServingReason { return WaitingService.respond(to: request, response, reason) }
        Task {
            let answer = await AuthorityProof.answer(tokenID: request.query("token") ?? "", server.client())
            sendJSON(response, answer.code, answer.body)
        }
    }

    private func welcome(_ certificate: String, _ response: HTTPResponseWriter) {
        Task {
            do throws(StatusError) {
                let prolonged = try await returning.prolong(certificate, heartbeats)
                sendJSON(response, 200, ["certificate": .string(prolonged)])
            } catch { sendJSON(response, error.code, error.status) }
        }
    }

    private func forgetStrikes(_ response: HTTPResponseWriter) {
        replica.propose(Txn(success: [.delete(Strike.range, returnPrevious: false)]), fence: nil) { result in
            switch result {
            case .success: sendJSON(response, 200, ["ok": true])
            case .failure(let error): sendJSON(response, 503, ["error": .string("\(error)")])
            }
        }
    }

    /// Transfers leadership to the member `name`, or to any other member if it is nil.
    private func transfer(to name: String?, _ response: HTTPResponseWriter) {
        let target = name.flatMap { name in replica.status.members.first { $0.name == name }?.id }
        if name != nil && target == nil { return sendJSON(response, 404, ["error": "no such member"]) }
        Task {
            do throws(ProposeError) {
                try await replica.transferLeadership(to: target)
                sendJSON(response, 200, ["ok": true])
            } catch {
                sendJSON(response, 503, ["error": .string(transferFailure(error, to: name))])
            }
        }
    }

    /// Says why leadership did not move to the member `name`, or to any member if that is nil.
    private func transferFailure(_ error: ProposeError, to name: String?) -> String {
        let able = replica.status.members.filter { $0.role == .voter && !$0.isWitness }
        if let name, !able.contains(where: { $0.name == name }) {
            return "\(name) cannot lead: only a master that votes and stores data can"
        }
        if able.count < 2 { return "there is no other master that can lead" }
        let who = name ?? "another master"
        return error == .unknownOutcome
            ? "\(who) has not taken over in time: see 'tern status'"
            : "leadership cannot move to \(who) now: see 'tern status'"
    }

    private func sendJSON(_ response: HTTPResponseWriter, _ code: Int, _ body: JSON, more: [(String, String)] = []) {
        response.send(
            status: code, headers: [("content-type", "application/json")] + more,
            body: ByteBuffer(bytes: body.serialized()))
    }
}
