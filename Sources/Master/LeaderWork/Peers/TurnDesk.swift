// A master's side of `/tern/turn`: tells who holds the turn and whether a machine may go, grants the turn, and releases
// it. The server has authorized the request on a confirmed state. A write succeeds only if the stored turn is the one
// from before the look at the other masters, so no two requests can both rely on that look.
import API
import Health
import KVCore
import KVReplica
import NIOCore
import NetHTTP
import Objects
import Turns

package struct TurnDesk: Sendable {
    private typealias Answer = (code: Int, body: JSON)

    private static let key: Key = Key(Turn.path)
    private static let attemptsMax: Int = 5

    private let replica: Replica
    private let surveyor: MasterSurveyor

    package init(_ replica: Replica, _ surveyor: MasterSurveyor) { (self.replica, self.surveyor) = (replica, surveyor) }

    private var peers: MasterPeers { surveyor.peers }

    /// A free turn keeps its key, so that its revision never repeats.
    package static func stored(in replica: Replica) -> (turn: Turn?, revision: Revision) {
        guard let record = replica.view().get(key) else { return (nil, .zero) }
        do {
            let tree = try JSON.parse(record.value)
            return (Turn(stored: tree, cluster: "\(replica.configuration.clusterID)"), record.modRevision)
        } catch { return (.unreadable, record.modRevision) }
    }

    package static func isHeld(in replica: Replica) -> Bool { stored(in: replica).turn != nil }

    /// See `Turn.excuses`. `startedAt` is this master's start.
    package static func excuses(_ node: String, _ replica: Replica, startedAt: ContinuousClock.Instant) -> Bool {
        let uptime = (ContinuousClock.now - startedAt) / .seconds(1)
        return stored(in: replica).turn?.excuses(node, now: Timestamp.nowSeconds(), uptime: uptime) == true
    }

    package func answer(_ request: HTTPRequest) async -> (code: Int, body: JSON) {
        do {
            // A parameter that is ignored could make a request do more than its sender wants.
            let known = ["GET": "machine", "DELETE": "id"][request.method]
            if let other = request.query.first(where: { $0.name != known && $0.name != "timeout" }) {
                throw Status.badRequest("\(request.method) takes no parameter '\(other.name.prefix(100))'")
            }
            switch request.method {
            case "GET": return try await tell(mayGo: request.query("machine"))
            case "POST":
                let tree = try JSON.parse(Array(request.body.readableBytesView))
                return try await grant(
                    try TurnRequest(tree, newID: String(UInt64.random(in: 0 ... .max), radix: 16)))
            case "DELETE": return try await release(request.query("id"))
            default: throw Status.methodNotAllowed()
            }
        } catch let refusal as TurnRequest.Refusal {
            if case .noSpare = refusal { return (503, refusal.tree) }
            return (request.method == "GET" ? 503 : 409, refusal.tree)
        } catch let error as ProposeError {
            return (503, Status.serviceUnavailable("the maintenance lock cannot be stored: \(error)").status)
        } catch {
            let refusal = error as? StatusError ?? Status.badRequest("the body is no JSON: \(error)")
            return (refusal.code, refusal.status)
        }
    }

    private func tell(mayGo machine: String?) async throws -> Answer {
        let (turn, now) = (Self.stored(in: replica).turn, Timestamp.nowSeconds())
        guard let machine else {
            return (200, ["turn": turn?.tree ?? .null, "isOverdue": .bool(turn?.isOverdue(at: now) ?? false)])
        }
        guard surveyor.own?.isReady == true else {
            throw Status.serviceUnavailable("this master is not ready, so it cannot tell")
        }
        var trial = Turn(id: "question", .work, reason: "a question")
        trial.machine = try name(of: machine)
        let spare = await spare(without: machine)
        _ = try TurnRequest(trial, .take(over: nil), seconds: 0).granted(
            after: turn, spare: spare, cluster: "", now: now)
        return (200, ["pauses": .bool(spare == .withPause)])
    }

    private func grant(_ asked: TurnRequest) async throws -> Answer {
        var request = asked
        if request.turn.purpose == .work { request.turn.machine = try request.turn.machine.map(name) }
        for _ in 0..<Self.attemptsMax {
            let (stored, revision) = Self.stored(in: replica)
            let spare = request.needsLook ? await spare(without: request.turn.machine ?? "") : .yes
            let turn = try request.granted(
                after: stored, spare: spare, cluster: "\(replica.configuration.clusterID)", now: Timestamp.nowSeconds())
            if try await write(turn.tree, after: revision) {
                return (200, ["turn": turn.tree, "pauses": .bool(spare == .withPause)])
            }
        }
        throw Status.serviceUnavailable("other requests keep changing the maintenance lock")
    }

    /// Only the holding with this `id` ends.
    private func release(_ id: String?) async throws -> Answer {
        guard let id else {
            throw Status.badRequest("the request needs the id of the maintenance lock that it releases")
        }
        for _ in 0..<Self.attemptsMax {
            let (stored, revision) = Self.stored(in: replica)
            guard let stored, stored.id == id else { return (200, ["released": .null]) }
            if try await write([:], after: revision) { return (200, ["released": stored.tree]) }
        }
        throw Status.serviceUnavailable("other requests keep changing the maintenance lock")
    }

    private func write(_ value: JSON, after revision: Revision) async throws(ProposeError) -> Bool {
        let isUnchanged = Compare(range: KeyRange(Self.key), .equal, .modRevision(revision))
        var txn = Txn(compares: [isUnchanged], success: [.put(Self.key, value.serialized())])
        // The repair of a full store needs the turn, so its one bounded key may use the reserve for deletions.
        txn.isPartOfDeletion = true
        return try await replica.propose(txn).succeeded
    }

    /// The name as the cluster spells it. A mistyped master must not pass for a machine that can be spared.
    private func name(of machine: String) throws(StatusError) -> String {
        if let master = peers.members.first(where: { $0.name.lowercased() == machine.lowercased() }), !machine.isEmpty {
            return master.name
        }
        guard replica.view().get(StoreKey.object(.nodes, namespace: nil, name: machine.lowercased())) != nil else {
            throw Status.badRequest("the cluster has no machine '\(machine.prefix(100))'")
        }
        return machine.lowercased()
    }

    /// The master on the machine with this name, which may be that of its node.
    private func master(on machine: String) -> String? {
        let record = replica.view().get(StoreKey.object(.nodes, namespace: nil, name: machine.lowercased()))
        let nodes: [JSON] = [record].compactMap { record -> JSON? in
            guard let record else { return .none }
            return StoredObject(record.value, revision: record.modRevision)?.tree(GroupVersionKind("", "v1", "Node"))
        }
        let masters = Dictionary(peers.members.map { ($0.name, $0.host) }) { first, _ in first }
        return MachineNames(machine, masters: masters, nodes: nodes)?.master
    }

    private func spare(without name: String) async -> Quorum.Spare {
        await surveyor.survey(age: .zero, timeout: MasterSurveyor.patience).quorum.spare(
            without: master(on: name) ?? name)
    }
}
