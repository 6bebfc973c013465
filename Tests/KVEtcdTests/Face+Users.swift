// Members that have users and roles, as `tern kv` has, and calls with a token.
import KVCore
import KVEtcd
import KVGateway
import KVReplica
import NetGRPC
import Protobuf
import TestSupport
import Testing

extension EtcdConfiguration {
    /// With cheap password hashes.
    mutating func allowUsers() {
        var settings = EtcdUserSettings()
        settings.passwordRounds = 10
        users = settings
        gateway = JSONGateway()
    }
}

/// A request of texts in the fields 1, 2 and so on.
func texts(_ values: String...) -> [UInt8] {
    request { writer in for (place, value) in values.enumerated() { writer.string(UInt32(place + 1), value) } }
}

extension Face {
    static func withUsers(directory: String = Shell.temporaryDirectory()) async throws -> Face {
        try await Face(directory: directory, { $0.versionWanted = EntryFormat.auth }, etcd: { $0.allowUsers() })
    }

    /// Adds `root` and `app`, whose passwords are their names, and enables authentication. `app` may read and write
    /// the keys below `app/` through the role `work`.
    func enableAuth() async throws {
        try await eventually("all members support users") { [replica] in replica.view().allowsAuth }
        for name in ["root", "app"] { try await ask("etcdserverpb.Auth/UserAdd", texts(name, name)) }
        try await ask("etcdserverpb.Auth/RoleAdd", texts("work"))
        let permission = request { writer in
            writer.string(1, "work")
            writer.message(2) {
                $0.int(1, 2)
                $0.string(2, "app/")
                $0.string(3, "app0")
            }
        }
        try await ask("etcdserverpb.Auth/RoleGrantPermission", permission)
        try await ask("etcdserverpb.Auth/UserGrantRole", texts("app", "work"))
        try await ask("etcdserverpb.Auth/UserGrantRole", texts("root", "root"))
        try await ask("etcdserverpb.Auth/AuthEnable")
    }

    func login(_ name: String) async throws -> String {
        try #require(try await ask("etcdserverpb.Auth/Authenticate", texts(name, name)).texts(2).first)
    }

    /// The error of a call with the token; nil if its first answer arrives.
    func refusal(_ method: String, _ message: [UInt8] = [], token: String) async -> GRPCStatus? {
        do throws(GRPCStatus) {
            let path = method.hasPrefix("v3") ? "/\(method)" : "/etcdserverpb.\(method)"
            let call = try await channel.serverStream(path, message, metadata: [("token", token)])
            _ = try await call.next()
            call.cancel()
            return nil
        } catch { return error }
    }
}
