// The dashboard's backend, under `/dashboard`. It serves the page's static files, the status of each master, and the
// timeline of a pod's creation. The page reads everything else from the API.
import API
import APIServer
import Health
import KVReplica
import LeaderWork
import NIOCore
import NetHTTP
import Objects
import Operations
import Raft
import Turns

package struct Dashboard: MasterPages {
    /// The path at which a master reports its writes of a pod to other masters.
    package static let writesPath = "/tern/writes"

    /// The page asks every few seconds, from any number of browsers.
    private static let surveyAgeMax: Duration = .seconds(1)

    private let replica: Replica
    private let surveyor: MasterSurveyor
    private let health: HealthWatch

    package init(_ replica: Replica, _ surveyor: MasterSurveyor, _ health: HealthWatch) {
        (self.replica, self.surveyor, self.health) = (replica, surveyor, health)
    }

    /// Handles `/dashboard/`, `masters`, `history`, `pods/NAMESPACE/NAME` and the static files; nil for other paths.
    package func answer(_ request: MasterPageRequest) async throws(StatusError) -> HTTPServerResponse? {
        let path = request.path
        switch (path.first, path.count) {
        case (nil, _): return DashboardFiles.answer("index.html")
        case ("masters", 1): return jsonResponse(await overview())
        case ("history", 1):
            // The history repeats what Events of all namespaces said.
            try request.require(.events, namespace: "", name: "")
            return jsonResponse(try HistoryStore(replica).answer(since: nil))
        case ("pods", 3): return jsonResponse(try await trace(request, namespace: path[1], name: path[2]))
        case (let name?, 1): return DashboardFiles.answer(name)
        default: return nil
        }
    }

    private func jsonResponse(_ json: JSON) -> HTTPServerResponse {
        HTTPServerResponse(
            status: 200, headers: [("content-type", "application/json")], body: ByteBuffer(bytes: json.serialized()))
    }

    // MARK: Masters

    /// `masters`, with what follows from the same answers, so that the parts of the page agree.
    private func overview() async -> JSON {
        let survey: MasterSurvey = await surveyor.survey(age: Self.surveyAgeMax)
        var tree = masters(survey)
        let (status, quorum) = (replica.status, survey.quorum)
        let needed: [String] = quorum.voters.map(\.name).filter { !quorum.exists(without: [$0]) }.sorted()
        tree["majority"] = ["exists": .bool(quorum.exists()), "needs": .array(needed.map { .string($0) })]
        tree["witnesses"] = .array(
            status.members.filter(\.isWitness).map { JSON(["name": $0.name, "address": $0.host]) })
        // The record belongs to the holder's command.
        var turn = TurnDesk.stored(in: replica).turn
        turn?.record = [:]
        tree["turn"] = turn?.tree ?? JSON.null
        if let interruption = status.interruption {
            tree["copyAgeSeconds"] = .double((ContinuousClock.now - interruption.since) / Duration.seconds(1))
        }
        return tree
    }

    /// The masters, each with the status that it reports itself, or null if it does not answer.
    package func masters(_ survey: MasterSurvey) -> JSON {
        let status = replica.status
        let masters: [JSON] = survey.masters.map { master in
            [
                "name": .string(master.name), "address": .string(master.host),
                "isLeader": .bool(master.name == status.leaderName), "status": master.report?.tree ?? .null
            ]
        }
        return [
            "answeredBy": .string(status.name), "leader": status.leaderName.map { .string($0) } ?? .null,
            "term": .int(Int64(clamping: status.term.rawValue)), "masters": .array(masters),
            "health": health.verdict.tree
        ]
    }

    // MARK: Pods

    /// Builds the timeline of a pod's creation from its events, its kubelet and the writes that each master handled.
    private func trace(
        _ request: MasterPageRequest, namespace: String, name: String
    ) async throws(StatusError) -> JSON {
        // Throws unless the user may read the pod.
        try request.require(.pods, namespace: namespace, name: name)
        guard let pod = request.objects.get(.pods, namespace: namespace, name: name) else {
            throw Status.notFound(.pods, name)
        }
        let uid = pod.uid
        var sources = PodTrace.Sources(pod: pod)
        if request.mayRead(.events, namespace: namespace) {
            sources.events = request.objects.list(.events, namespace: namespace).filter {
                $0["involvedObject", "uid"]?.string == uid
            }
        }
        if let node = pod["spec", "nodeName"]?.string, !node.isEmpty {
            sources.node = request.objects.get(.nodes, namespace: nil, name: node)
        }
        async let remoteWrites = surveyor.peers.query("\(Self.writesPath)?pod=\(percentEncode(uid))")
        if let node = sources.node { sources.kubelet = await request.kubelet(of: node, "/steps/\(percentEncode(uid))") }
        var writes = await remoteWrites
        writes[replica.configuration.name] = .array(request.writes(ofPod: uid))
        for (master, list) in writes.sorted(by: { $0.key < $1.key }) {
            for var write in list.elements {
                write["master"] = .string(master)
                sources.writes.append(write)
            }
        }
        return PodTrace(sources, now: Timestamp.nowSeconds()).tree
    }
}
