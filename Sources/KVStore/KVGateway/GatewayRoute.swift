// Maps the URL paths of etcd's JSON interface to gRPC calls, and parses request bodies.
import API

/// The gRPC call behind one URL path, and the types of its request and response.
package struct GatewayRoute: Sendable {
    /// `/package.Service/Method`.
    package var call: String
    package var request: MessageDescriptor
    package var response: MessageDescriptor
    /// The answer is a series of objects, and the body may have several messages.
    package var isStream: Bool

    static let prefix = "/v3/"

    package static func find(_ path: Substring) -> GatewayRoute? { all[path] }

    /// All routes by URL path.
    package static let all: [Substring: GatewayRoute] = {
        var all: [Substring: GatewayRoute] = [:]
        for line in table.split(separator: "\n") {
            let words = line.split(separator: " ").map(String.init)
            let method = String(words[0].split(separator: "/")[1])
            let name = words[1]
            let route = GatewayRoute(
                call: "/" + words[0], request: EtcdSchema.table.message("\(name)Request"),
                response: EtcdSchema.table.message("\(name)Response"), isStream: streams.contains(method))
            for path in words.dropFirst(2) { all["\(prefix)\(path)"] = route }
        }
        return all
    }()

    /// The gRPC methods whose routes have `isStream`.
    private static let streams: Set<String> = ["Watch", "LeaseKeepAlive", "Snapshot", "Observe"]

    /// One line per call: the gRPC method, the name of its messages without `Request` or `Response`, and its URL paths
    /// below `/v3/`.
    private static let table = """
        etcdserverpb.KV/Range Range kv/range
        etcdserverpb.KV/Put Put kv/put
        etcdserverpb.KV/DeleteRange DeleteRange kv/deleterange
        etcdserverpb.KV/Txn Txn kv/txn
        etcdserverpb.KV/Compact Compaction kv/compaction
        etcdserverpb.Watch/Watch Watch watch
        etcdserverpb.Lease/LeaseGrant LeaseGrant lease/grant
        etcdserverpb.Lease/LeaseRevoke LeaseRevoke lease/revoke kv/lease/revoke
        etcdserverpb.Lease/LeaseKeepAlive LeaseKeepAlive lease/keepalive
        etcdserverpb.Lease/LeaseTimeToLive LeaseTimeToLive lease/timetolive kv/lease/timetolive
        etcdserverpb.Lease/LeaseLeases LeaseLeases lease/leases kv/lease/leases
        etcdserverpb.Cluster/MemberAdd MemberAdd cluster/member/add
        etcdserverpb.Cluster/MemberRemove MemberRemove cluster/member/remove
        etcdserverpb.Cluster/MemberUpdate MemberUpdate cluster/member/update
        etcdserverpb.Cluster/MemberList MemberList cluster/member/list
        etcdserverpb.Cluster/MemberPromote MemberPromote cluster/member/promote
        etcdserverpb.Maintenance/Alarm Alarm maintenance/alarm
        etcdserverpb.Maintenance/Status Status maintenance/status
        etcdserverpb.Maintenance/Defragment Defragment maintenance/defragment
        etcdserverpb.Maintenance/Hash Hash maintenance/hash
        etcdserverpb.Maintenance/HashKV HashKV maintenance/hashkv
        etcdserverpb.Maintenance/Snapshot Snapshot maintenance/snapshot
        etcdserverpb.Maintenance/MoveLeader MoveLeader maintenance/transfer-leadership
        etcdserverpb.Maintenance/Downgrade Downgrade maintenance/downgrade
        etcdserverpb.Auth/AuthEnable AuthEnable auth/enable
        etcdserverpb.Auth/AuthDisable AuthDisable auth/disable
        etcdserverpb.Auth/AuthStatus AuthStatus auth/status
        etcdserverpb.Auth/Authenticate Authenticate auth/authenticate
        etcdserverpb.Auth/UserAdd AuthUserAdd auth/user/add
        etcdserverpb.Auth/UserGet AuthUserGet auth/user/get
        etcdserverpb.Auth/UserList AuthUserList auth/user/list
        etcdserverpb.Auth/UserDelete AuthUserDelete auth/user/delete
        etcdserverpb.Auth/UserChangePassword AuthUserChangePassword auth/user/changepw
        etcdserverpb.Auth/UserGrantRole AuthUserGrantRole auth/user/grant
        etcdserverpb.Auth/UserRevokeRole AuthUserRevokeRole auth/user/revoke
        etcdserverpb.Auth/RoleAdd AuthRoleAdd auth/role/add
        etcdserverpb.Auth/RoleGet AuthRoleGet auth/role/get
        etcdserverpb.Auth/RoleList AuthRoleList auth/role/list
        etcdserverpb.Auth/RoleDelete AuthRoleDelete auth/role/delete
        etcdserverpb.Auth/RoleGrantPermission AuthRoleGrantPermission auth/role/grant
        etcdserverpb.Auth/RoleRevokePermission AuthRoleRevokePermission auth/role/revoke
        v3lockpb.Lock/Lock Lock lock/lock
        v3lockpb.Lock/Unlock Unlock lock/unlock
        v3electionpb.Election/Campaign Campaign election/campaign
        v3electionpb.Election/Proclaim Proclaim election/proclaim
        v3electionpb.Election/Leader Leader election/leader
        v3electionpb.Election/Observe Leader election/observe
        v3electionpb.Election/Resign Resign election/resign
        """
}

extension GatewayRoute {
    /// The maximum number of messages in the body of a stream.
    static let messagesMax = 1000

    /// Converts the JSON objects in a body to protobuf messages. For a unary call, an empty body counts as one empty
    /// message, and everything after the first message is ignored, as in etcd.
    package func messages(_ body: [UInt8]) throws(GatewayRefusal) -> [[UInt8]] {
        var messages: [[UInt8]] = []
        var rest = body[...]
        while true {
            // Skips ASCII white space: the space, and tab through carriage return.
            rest = rest.drop { $0 == 0x20 || (0x09...0x0D).contains($0) }
            if rest.isEmpty || (!isStream && !messages.isEmpty) { break }
            guard messages.count < Self.messagesMax else {
                throw GatewayRefusal(message: "more than \(Self.messagesMax) messages in one request")
            }
            let json: JSON
            do throws(JSONError) { json = try JSON.parseFirst(&rest) } catch {
                throw GatewayRefusal(message: error.message)
            }
            messages.append(try EtcdSchema.table.bytes(json, request))
        }
        return messages.isEmpty && !isStream ? [[]] : messages
    }
}
