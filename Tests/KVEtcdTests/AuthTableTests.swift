// Users, roles, password hashes and tokens as values.
import KVCore
import KVEtcd
import Testing

@Suite struct AuthTableTests {
    private let app = Key("app")

    private func range(_ lower: String, _ upper: String?) -> KeyRange {
        KeyRange(lower: Key(lower), upper: upper.map { Key($0) })
    }

    /// The user `app` has each permission through a role of its own.
    private func table(_ granted: [(AuthPermission.Kind, String, String)] = []) throws -> AuthTable {
        var table = AuthTable()
        table.secret = [1, 2, 3]
        try table.addUser(app, AuthUser(password: [7]))
        for (number, (kind, key, end)) in granted.enumerated() {
            let role = Key("role\(number)")
            try table.addRole(role)
            try table.grant(AuthPermission(kind, key: Array(key.utf8), end: Array(end.utf8)), to: role)
            try table.grantRole(role, to: app)
        }
        return table
    }

    @Test func `a range is permitted only if the roles together cover all of it`() throws {
        let table = try table([(.read, "d", "f"), (.readWrite, "b", "d"), (.write, "f", "h"), (.read, "x", "\0")])
        for permitted in [range("b", "f"), range("c", "e"), KeyRange(Key("e")), range("y", nil)] {
            #expect(table.permits(app, AuthRequirement(reads: [permitted])), "\(permitted)")
        }
        for refused in [range("a", "c"), range("b", "g"), KeyRange(Key("f")), range("e", nil), KeyRange.all] {
            #expect(!table.permits(app, AuthRequirement(reads: [refused])), "\(refused)")
        }
        #expect(table.permits(app, AuthRequirement(writes: [range("b", "d"), range("f", "h")])))
        #expect(!table.permits(app, AuthRequirement(writes: [range("b", "h")])))
        #expect(!table.permits(app, .root) && !table.permits(Key("stranger"), AuthRequirement()))
    }

    @Test func `a transaction needs the rights of its nested and its untaken branches`() throws {
        let table = try table([(.readWrite, "a", "")])
        let own = Txn(compares: [.absent(Key("a"))], success: [.put(Key("a"), [])])
        #expect(table.permits(app, AuthRequirement(own)))
        let foreign = Txn(success: [], failure: [.delete(Key("a0"))])
        #expect(!table.permits(app, AuthRequirement(Txn(success: [.txn(own)], failure: [.txn(foreign)]))))
    }

    @Test func `a table is the same after it was stored`() throws {
        var table = try table([(.read, "a", ""), (.write, "\0", "\0")])
        try table.addUser(AuthTable.root, AuthUser(password: [], hasNoPassword: true))
        try table.grantRole(AuthTable.root, to: AuthTable.root)
        try table.enable()
        #expect(try AuthTable(table.record(version: 4)) == table)
    }

    @Test func `a password hash is salted, and matches only its password`() throws {
        let password = Array("secret".utf8)
        let hash = try #require(PasswordHash(stored: try PasswordHash(password, rounds: 10).stored))
        #expect(try hash.matches(password) && !hash.matches([]) && !hash.matches(Array("Secret".utf8)))
        #expect(try PasswordHash(password, rounds: 10) != hash)
        #expect(PasswordHash(stored: Array("$2a$10$abcdefghijklmnopqrstuv".utf8)) == nil)
        // The published test vector of PBKDF2-HMAC-SHA512.
        let known = try PasswordHash(Array("password".utf8), salt: Array("salt".utf8), rounds: 1)
        #expect(String(decoding: known.stored, as: UTF8.self).hasPrefix("$pbkdf2-sha512$1$73616c74$867f70cf1ade02cf"))
    }

    @Test func `a token is invalid when it is altered, or after a new password or secret`() throws {
        let table = try table()
        let token = AuthToken(user: app, issued: 1000)
        let text = token.text(table)
        #expect(AuthToken(text, table) == token)
        for altered in [text.replacing(".1000.", with: ".2000."), String(text.dropLast(2)), "", "..", "617070.1000."] {
            #expect(AuthToken(altered, table) == nil, "\(altered)")
        }
        var changed = table
        try changed.setPassword(of: app, [8])
        var rekeyed = table
        rekeyed.secret = [9]
        #expect(AuthToken(text, changed) == nil && AuthToken(text, rekeyed) == nil)
    }

    @Test func `a token lives while it is used`() {
        var uses = TokenUses(ttlSeconds: 300)
        let token = AuthToken(user: app, issued: 1000)
        let answers = [1300, 1600, 1901, 1902].map { (now: Int64) in uses.use(token, now: now) }
        #expect(answers == [true, true, false, false])
    }
}
