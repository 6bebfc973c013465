// etcd's users and roles as a value, and the rules that decide what a user may do. No I/O. Names are bytes, so that two
// names are equal only if etcd would find them equal.
import KVCore

/// Why a change of users and roles is refused.
package enum AuthRefusal: Error, Hashable, Sendable {
    case userEmpty, userExists, userNotFound, roleEmpty, roleExists, roleNotFound, roleNotGranted
    case permissionNotGranted, noRootUser, noRootRole, invalidManagement
}

/// The right to read or write a range of keys.
package struct AuthPermission: Hashable, Sendable {
    /// etcd's `Permission.Type`.
    package enum Kind: Int64, Sendable { case read, write, readWrite }
    package var kind: Kind
    package let key: [UInt8]
    /// etcd's range end: empty for one key, a single zero byte for all keys from `key`.
    package let end: [UInt8]
    /// The keys that `key` and `end` select.
    let range: KeyRange

    package init(_ kind: Kind, key: [UInt8], end: [UInt8]) {
        self.kind = kind
        self.key = key
        self.end = end
        let lower = key == [0] ? Key([]) : Key(key)
        range = end.isEmpty ? KeyRange(Key(key)) : KeyRange(lower: lower, upper: end == [0] ? nil : Key(end))
    }
}

/// One user.
package struct AuthUser: Hashable, Sendable {
    /// The hash of the password; empty if the user cannot log in with one.
    package var password: [UInt8]
    /// The user was added for client certificates only.
    package var hasNoPassword: Bool
    /// Sorted by name.
    package var roles: [Key] = []

    package init(password: [UInt8], hasNoPassword: Bool = false) {
        self.password = password
        self.hasNoPassword = hasNoPassword
    }
}

/// The rights that a request needs. Without any, it needs only a known user.
package struct AuthRequirement: Sendable {
    package var isRoot = false
    package var reads: [KeyRange] = []
    package var writes: [KeyRange] = []
    /// Leases whose keys the user must be allowed to read, and to write. `AuthTable.permits` ignores them: the
    /// service looks up their keys and checks those separately.
    var readLeases: Set<LeaseID> = []
    var writtenLeases: Set<LeaseID> = []

    package static let root = AuthRequirement(isRoot: true)

    package init(isRoot: Bool = false, reads: [KeyRange] = [], writes: [KeyRange] = []) {
        self.isRoot = isRoot
        self.reads = reads
        self.writes = writes
    }

    /// The rights for the comparisons and for both branches, whichever runs.
    package init(_ txn: Txn) { add(txn) }

    private mutating func add(_ txn: Txn) {
        reads += txn.compares.map(\.range)
        for op in txn.success + txn.failure {
            switch op {
            case .range(let request): reads.append(request.range)
            case .put(let request):
                writes.append(KeyRange(request.key))
                if request.returnPrevious { reads.append(KeyRange(request.key)) }
                if request.lease != .none { writtenLeases.insert(request.lease) }
            case .delete(let range, let returnPrevious):
                writes.append(range)
                if returnPrevious { reads.append(range) }
            case .txn(let nested): add(nested)
            }
        }
    }
}

/// All users and roles of a store.
package struct AuthTable: Hashable, Sendable {
    /// The name of the administrator, and of the role that permits everything.
    package static let root = Key("root")

    package internal(set) var isEnabled = false
    /// etcd's `authRevision`: counts the changes of users and roles.
    package internal(set) var revision: UInt64 = 1
    package internal(set) var users: [Key: AuthUser] = [:]
    /// The permissions of each role, sorted by key.
    package internal(set) var roles: [Key: [AuthPermission]] = [:]
    /// The key that signs tokens; empty until the first login. Snapshot files do not contain it.
    package var secret: [UInt8] = []

    package init() {}

    package func isRoot(_ name: Key) -> Bool { users[name]?.roles.contains(Self.root) == true }

    /// Whether the user exists and has the rights.
    package func permits(_ name: Key, _ requirement: AuthRequirement) -> Bool {
        guard let user = users[name] else { return false }
        if user.roles.contains(Self.root) { return true }
        guard !requirement.isRoot else { return false }
        let granted = user.roles.flatMap { roles[$0] ?? [] }
        return Self.covers(granted, except: .write, requirement.reads)
            && Self.covers(granted, except: .read, requirement.writes)
    }

    /// Whether each wanted range lies within the union of the granted ones. Permissions of kind `except` do not count.
    private static func covers(_ granted: [AuthPermission], except: AuthPermission.Kind, _ wanted: [KeyRange]) -> Bool {
        guard !wanted.isEmpty else { return true }
        let ranges = granted.filter { $0.kind != except }.map(\.range).sorted { $0.lower < $1.lower }
        return wanted.allSatisfy { range in
            // Advances through adjacent or overlapping ranges until the wanted one is covered, or a gap appears.
            var firstUncovered = range.lower
            for grantedRange in ranges where grantedRange.contains(firstUncovered) {
                guard let end = grantedRange.upper else { return true }
                if let upper = range.upper, upper <= end { return true }
                firstUncovered = end
            }
            return false
        }
    }
}
