// Users and roles in a snapshot file, in etcd's buckets `auth`, `authUsers` and `authRoles`. The secret that signs
// tokens is not written, so a snapshot file cannot be used to forge a token.
import KVCore
import Protobuf

extension AuthTable {
    private static let enabledKey = Array("authEnabled".utf8)
    private static let revisionKey = Array("authRevision".utf8)

    /// Reads the users and roles of a snapshot file.
    init(snapshot file: BoltReader) throws {
        var table = AuthTable()
        try file.forEach("auth") { key, value in
            if key.elementsEqual(Self.enabledKey) { table.isEnabled = value.elementsEqual([1]) }
            if key.elementsEqual(Self.revisionKey), let number = decodeBigEndian(value) { table.revision = number }
            return true
        }
        try file.forEach("authUsers") { _, value in
            try table.readUser(ProtobufReader(value))
            return true
        }
        try file.forEach("authRoles") { _, value in
            try table.readRole(ProtobufReader(value))
            return true
        }
        self = table
    }

    package var isEmpty: Bool { !isEnabled && users.isEmpty && roles.isEmpty }

    /// Writes the three buckets. They are present but empty if there are no users and roles.
    func write(to file: BoltWriter) throws {
        try file.bucket("auth") { file in
            guard !isEmpty else { return }
            try file.add(Self.enabledKey, [isEnabled ? 1 : 0])
            try file.add(Self.revisionKey, bigEndian(revision))
        }
        try file.bucket("authRoles") { for (name, role) in encodedRoles { try $0.add(name.bytes, role) } }
        try file.bucket("authUsers") { for (name, user) in encodedUsers { try $0.add(name.bytes, user) } }
    }
}

extension SnapshotContents {
    /// Prepares the users for a restore, and returns those that need a new password afterwards. Throws if users and
    /// roles exceed the size limit, or if authentication is enabled and `root` has an etcd password hash, which Tern
    /// cannot verify. A `rootPassword` replaces the password of `root` first.
    package mutating func adoptUsers(rootPassword: [UInt8]?) throws -> [Key] {
        if let rootPassword {
            guard auth.users[AuthTable.root]?.hasNoPassword == false else {
                throw BoltError("the snapshot has no user root with a password")
            }
            // The salt comes from the file, because every member must be restored to the same state.
            let hash = try PasswordHash(rootPassword, salt: Array(digest.prefix(16)))
            try auth.setPassword(of: AuthTable.root, hash.stored)
        }
        let unverifiableUsers = auth.usersWithForeignPasswords
        guard !auth.isEnabled || !unverifiableUsers.contains(AuthTable.root) else {
            throw BoltError(
                "the snapshot has authentication enabled, and tern cannot verify etcd's password hashes: "
                    + "give root a new password with --root-password-file")
        }
        guard auth.record(version: 1).bytes.count <= AuthRecord.bytesMax else {
            throw BoltError("the snapshot's users and roles take more than \(AuthRecord.bytesMax) bytes")
        }
        return unverifiableUsers
    }
}
