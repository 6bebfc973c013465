// The changes of users and roles, with etcd's rules. While authentication is enabled, the user `root` exists and has
// the role `root`, so that the cluster always has an administrator.
import KVCore

extension AuthTable {
    package mutating func enable() throws(AuthRefusal) {
        guard users[Self.root] != nil else { throw .noRootUser }
        guard isRoot(Self.root) else { throw .noRootRole }
        isEnabled = true
    }

    /// Disables authentication and invalidates all tokens.
    package mutating func disable() {
        guard isEnabled else { return }
        isEnabled = false
        secret = []
        revision &+= 1
    }

    package mutating func addUser(_ name: Key, _ user: AuthUser) throws(AuthRefusal) {
        guard !name.bytes.isEmpty else { throw .userEmpty }
        guard users[name] == nil else { throw .userExists }
        users[name] = user
        revision &+= 1
    }

    package mutating func deleteUser(_ name: Key) throws(AuthRefusal) {
        if isEnabled, name == Self.root { throw .invalidManagement }
        guard users.removeValue(forKey: name) != nil else { throw .userNotFound }
        revision &+= 1
    }

    /// Sets the hash of a password. A user that was added without a password stays without one.
    package mutating func setPassword(of name: Key, _ hash: [UInt8]) throws(AuthRefusal) {
        guard let user = users[name] else { throw .userNotFound }
        users[name]?.password = user.hasNoPassword ? [] : hash
        revision &+= 1
    }

    /// Grants a role to a user. The role `root` is built in and need not be added first.
    package mutating func grantRole(_ role: Key, to name: Key) throws(AuthRefusal) {
        guard let user = users[name] else { throw .userNotFound }
        guard role == Self.root || roles[role] != nil else { throw .roleNotFound }
        guard !user.roles.contains(role) else { return }
        users[name]?.roles = (user.roles + [role]).sorted()
        revision &+= 1
    }

    package mutating func revokeRole(_ role: Key, from name: Key) throws(AuthRefusal) {
        if isEnabled, name == Self.root, role == Self.root { throw .invalidManagement }
        guard let user = users[name] else { throw .userNotFound }
        guard user.roles.contains(role) else { throw .roleNotGranted }
        users[name]?.roles = user.roles.filter { $0 != role }
        revision &+= 1
    }

    package mutating func addRole(_ role: Key) throws(AuthRefusal) {
        guard !role.bytes.isEmpty else { throw .roleEmpty }
        guard roles[role] == nil else { throw .roleExists }
        roles[role] = []
        revision &+= 1
    }

    /// Deletes a role and revokes it from all users.
    package mutating func deleteRole(_ role: Key) throws(AuthRefusal) {
        if isEnabled, role == Self.root { throw .invalidManagement }
        guard roles.removeValue(forKey: role) != nil else { throw .roleNotFound }
        for (name, user) in users where user.roles.contains(role) {
            users[name]?.roles = user.roles.filter { $0 != role }
        }
        revision &+= 1
    }

    /// Grants a permission to a role, and replaces any earlier permission for the same range.
    package mutating func grant(_ permission: AuthPermission, to role: Key) throws(AuthRefusal) {
        guard !permission.key.isEmpty, permission.range.contains(Key(permission.key)) else { throw .invalidManagement }
        guard var granted = roles[role] else { throw .roleNotFound }
        granted.removeAll { $0.key == permission.key && $0.end == permission.end }
        let sortedIndex = granted.firstIndex { Key(permission.key) < Key($0.key) } ?? granted.count
        granted.insert(permission, at: sortedIndex)
        roles[role] = granted
        revision &+= 1
    }

    package mutating func revoke(key: [UInt8], end: [UInt8], from role: Key) throws(AuthRefusal) {
        guard let granted = roles[role] else { throw .roleNotFound }
        let rest = granted.filter { $0.key != key || $0.end != end }
        guard rest.count < granted.count else { throw .permissionNotGranted }
        roles[role] = rest
        revision &+= 1
    }

    /// The users whose password hashes cannot be verified here, because etcd made them; sorted.
    package var usersWithForeignPasswords: [Key] {
        users.filter { !$0.value.password.isEmpty && PasswordHash(stored: $0.value.password) == nil }.keys.sorted()
    }
}
