// etcd's alarms, as the `Alarm` and `Status` calls and the health probes report them. Alarms are derived from the
// store's state and clear automatically; operators cannot set or disarm them. CORRUPT is reported for each member whose
// state is being replaced, and for member 0 while no majority agrees on a state. NOSPACE is reported under this
// member's own ID while the cluster refuses writes for lack of space.
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft

/// One alarm and its member.
struct EtcdAlarm: Hashable, Sendable {
    /// The values are etcd's.
    enum Kind: Int64, Sendable {
        case noSpace = 1
        case corrupt = 2
    }
    /// The member's ID; 0 for the whole cluster.
    var member: UInt64
    var kind: Kind

    var name: String {
        switch kind {
        case .noSpace: "NOSPACE"
        case .corrupt: "CORRUPT"
        }
    }

    /// The text of an alarm in etcd's `Status`.
    var text: String {
        let memberPrefix = member == 0 ? "" : "memberID:\(member) "
        return "\(memberPrefix)alarm:\(name) "
    }

    /// All alarms that this member knows.
    static func raised(_ status: ReplicaStatus) -> [EtcdAlarm] {
        // `wrong` has the members with a wrong state. `isUndecided` means that no majority agrees on a state.
        let troubles = status.stateTroubles
        return (status.refusesGrowth ? [EtcdAlarm(member: status.id.rawValue, kind: .noSpace)] : [])
            + (troubles.isUndecided ? [EtcdAlarm(member: 0, kind: .corrupt)] : [])
            + troubles.wrong.map { EtcdAlarm(member: $0.rawValue, kind: .corrupt) }
    }

    /// Returns the alarms that make this member unhealthy, which excludes alarms about other members. With `isLocal`,
    /// cluster-wide alarms are excluded too, because a restart of this member would not clear them.
    static func affectingThisMember(_ status: ReplicaStatus, isLocal: Bool) -> [EtcdAlarm] {
        raised(status).filter { $0.member == status.id.rawValue || ($0.member == 0 && !isLocal) }
    }
}

/// A client's request about alarms.
struct EtcdAlarmRequest {
    enum Action: Int64 { case get, raise, disarm }
    var action: Action
    /// The type of alarm; nil for all types.
    var alarm: Int64?

    init(_ message: [UInt8]) throws(GRPCStatus) {
        // Fields of `AlarmRequest`: 1 action, 3 alarm type (0 for all).
        let integers = try EtcdRequests.integerFields(message)
        action = Action(rawValue: integers[1] ?? 0) ?? .disarm
        alarm = integers[3].flatMap { $0 == 0 ? nil : $0 }
    }
}

extension EtcdService {
    /// Returns the current alarms; disarming changes nothing. Response field 2 repeats {1 member ID, 2 type}.
    func alarm(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        let request = try EtcdAlarmRequest(message)
        guard request.action != .raise else { throw EtcdStatus.noAlarmByHand }
        let status = replica.status
        let raised = EtcdAlarm.raised(status).filter { request.alarm == nil || $0.kind.rawValue == request.alarm }
        call.reply(
            ProtobufWriter.response(header()) { writer in
                guard request.action == .get else { return }
                for alarm in raised {
                    writer.message(2) {
                        $0.uint64(1, alarm.member)
                        $0.int64(2, alarm.kind.rawValue)
                    }
                }
            })
    }

    /// The `errors` of a `Status` response: a missing leader, then all alarms.
    func statusErrors(_ status: ReplicaStatus) -> [String] {
        let leaderless = status.leader == nil ? [EtcdStatus.noLeader.message] : []
        return leaderless + EtcdAlarm.raised(status).map(\.text)
    }
}
