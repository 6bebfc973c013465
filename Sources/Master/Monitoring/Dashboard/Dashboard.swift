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
import Synchronization
import Turns

package struct Dashboard: MasterPages {
    /// The path at which a master reports its writes of a pod to other masters.
    package static let writesPath = "/tern/writes"

    /// The master's service makes the whole status, and exists only after the dashboard.
    private final class OwnStatus: Sendable {
        struct Reader { let read: @Sendable () -> JSON? }

        let reader: Mutex<Reader?> = Mutex(nil)
    }

    private let ownStatus: OwnStatus = OwnStatus()
    let replica: Replica
    package let peers: MasterPeers
    /// Returns the verdict, as `/tern/health` gives it.
    package let health: @Sendable () -> JSON

    package init(replica: Replica, peers: MasterPeers, health: @escaping @Sendable () -> JSON) {
        self.replica = replica
        self.peers = peers
        self.health = health
    }

    /// `status` returns this master's answer to `/tern/status`.
    package func follow(status: @escaping @Sendable () -> JSON?) {
        ownStatus.reader.withLock { $0 = OwnStatus.Reader(read: status) }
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
        let reader: OwnStatus.Reader? = ownStatus.reader.withLock { $0 }
        var tree = await masters(own: reader?.read())
        let status = replica.status
        tree["majority"] = Majority(members: status.members, masters: tree["masters"]?.elements ?? []).tree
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
    /// `own` replaces this master's short status.
    package func masters(own: JSON? = .none) async -> JSON {
        let status = replica.status
        var reports = await peers.query("/tern/status")
        reports[status.name] = own ?? MasterStatus.json(status)
        let masters: [JSON] = peers.members.sorted { $0.name < $1.name }.map { member in
            [
                "name": .string(member.name), "address": .string(member.host), "isLeader": .bool(member.isLeader),
                "status": reports[member.name] ?? .null
            ]
        }
        return [
            "answeredBy": .string(status.name), "leader": status.leaderName.map { .string($0) } ?? .null,
            "term": .int(Int64(clamping: status.term.rawValue)), "masters": .array(masters), "health": health()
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
        async let remoteWrites = peers.query("\(Self.writesPath)?pod=\(percentEncode(uid))")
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
