// The stored form of users and roles: protobuf, in which each user and each role is the message that etcd keeps in its
// database (`authpb.User`, `authpb.Role`). So the replicated record and snapshot files share one encoding. Equal tables
// have equal bytes, because the members of a restored cluster encode the table independently.
import KVCore
import Protobuf

extension AuthTable {
    /// The table of a store's record; empty if the store has none.
    package init(_ record: AuthRecord?) throws(ProtobufError) {
        self.init()
        guard let record else { return }
        isEnabled = record.isEnforced
        var reader = ProtobufReader(record.bytes)
        while try reader.next() {
            switch reader.field {
            case 1: revision = try reader.uint64()
            case 2: secret = try reader.byteArray()
            case 3: try readUser(try reader.message())
            case 4: try readRole(try reader.message())
            default: continue
            }
        }
    }

    /// Encodes the table for replication. `version` numbers the replicated records, and is not etcd's `revision`.
    package func record(version: UInt64) -> AuthRecord {
        var writer = ProtobufWriter()
        writer.uint64(1, revision)
        writer.byteArray(2, secret)
        for (_, user) in encodedUsers { writer.field(3, bytes: user) }
        for (_, role) in encodedRoles { writer.field(4, bytes: role) }
        return AuthRecord(version: version, isEnforced: isEnabled, bytes: writer.bytes)
    }

    /// Each user as `authpb.User`, sorted by name.
    var encodedUsers: [(name: Key, bytes: [UInt8])] {
        users.sorted { $0.key < $1.key }.map { name, user in
            var writer = ProtobufWriter()
            writer.byteArray(1, name.bytes)
            writer.byteArray(2, user.password)
            for role in user.roles { writer.field(3, bytes: role.bytes) }
            writer.message(4) { $0.bool(1, user.hasNoPassword) }
            return (name, writer.bytes)
        }
    }

    /// Each role as `authpb.Role`, sorted by name.
    var encodedRoles: [(name: Key, bytes: [UInt8])] {
        roles.sorted { $0.key < $1.key }.map { name, permissions in
            var writer = ProtobufWriter()
            writer.byteArray(1, name.bytes)
            for permission in permissions { writer.permission(2, permission) }
            return (name, writer.bytes)
        }
    }

    /// Decodes an `authpb.User` and adds it to the table.
    mutating func readUser(_ message: ProtobufReader) throws(ProtobufError) {
        var reader = message
        var name = Key([])
        var user = AuthUser(password: [])
        while try reader.next() {
            switch reader.field {
            case 1: name = Key(try reader.byteArray())
            case 2: user.password = try reader.byteArray()
            case 3: user.roles.append(Key(try reader.byteArray()))
            case 4:
                var options = try reader.message()
                while try options.next() { if options.field == 1 { user.hasNoPassword = try options.bool() } }
            default: continue
            }
        }
        guard !name.bytes.isEmpty else { throw ProtobufError(message: "a user has no name") }
        users[name] = user
    }

    /// Decodes an `authpb.Role` and adds it to the table.
    mutating func readRole(_ message: ProtobufReader) throws(ProtobufError) {
        var reader = message
        var name = Key([])
        var permissions: [AuthPermission] = []
        while try reader.next() {
            if reader.field == 1 { name = Key(try reader.byteArray()) }
            if reader.field == 2 { permissions.append(try AuthPermission(try reader.message())) }
        }
        guard !name.bytes.isEmpty else { throw ProtobufError(message: "a role has no name") }
        roles[name] = permissions
    }
}

extension AuthPermission {
    /// Decodes `authpb.Permission`.
    init(_ message: ProtobufReader) throws(ProtobufError) {
        var reader = message
        var number: Int64 = 0
        var key: [UInt8] = []
        var end: [UInt8] = []
        while try reader.next() {
            switch reader.field {
            case 1: number = try reader.int64()
            case 2: key = try reader.byteArray()
            case 3: end = try reader.byteArray()
            default: continue
            }
        }
        guard let kind = Kind(rawValue: number) else { throw ProtobufError(message: "unknown type of permission") }
        self.init(kind, key: key, end: end)
    }
}

extension ProtobufWriter {
    mutating func permission(_ field: UInt32, _ permission: AuthPermission) {
        message(field) { writer in
            writer.int64(1, permission.kind.rawValue)
            writer.byteArray(2, permission.key)
            writer.byteArray(3, permission.end)
        }
    }
}
