// Lengths of time, tables, and the reports that need no cluster.
import API
import Health
import Operations
import Program
import Testing

@testable import Admin

@Suite struct NotationTests {
    @Test(arguments: [
        ("7d", 604_800_000), ("1d12h", 129_600_000), ("90", 90_000), ("1m30s", 90_000), ("500ms", 500), ("0", 0)
    ])
    func `a length of time has days, Go's units, or bare seconds`(_ text: String, _ milliseconds: Int64) {
        #expect(TimeLength(text)?.milliseconds == milliseconds)
    }

    @Test(arguments: ["", "d", "1d2d", "-1d", "1.5d", "1 d", "1d5", "999999999d", "99999999999999999999", "\u{663}d"])
    func `a malformed or overlong time is refused`(_ text: String) { #expect(TimeLength(text) == nil) }

    @Test func `days, hours and minutes add up, and no text makes the parser trap`() {
        var state: UInt64 = 1
        func next(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        let pieces = ["0", "9", "99999", "d", "h", "ms", "s", "-", ".", " ", "\u{B5}"]
        for _ in 0..<2000 {
            let (days, hours, minutes) = (next(100_000), next(100), next(100))
            #expect(TimeLength("\(days)d\(hours)h\(minutes)m")?.seconds == days * 86_400 + hours * 3600 + minutes * 60)
            let text = (0..<next(8)).map { _ in pieces[next(pieces.count)] }.joined()
            if let length = TimeLength(text) { #expect(length.milliseconds >= 0 || text.hasPrefix("-"), "\(text)") }
        }
    }

    @Test func `an age has its largest unit`() {
        #expect(
            [45, 119, 120, 7200, 172_799, 172_800].map { TimeLength.age(seconds: $0) } == [
                "45s", "119s", "2m", "2h", "47h", "2d"
            ])
    }

    @Test func `a table aligns its columns, also with short rows, and no line ends with a space`() {
        let table = TextTable(["KEY", "STAGE"], [["store", "one key", "note"], ["a", ""], []])
        #expect(table.lines == ["KEY    STAGE", "store  one key  note", "a", ""])
        #expect(TextTable(nil, [["a", "b"]], columnWidthMin: 4).text == "a   b")
    }

    @Test func `a kubeconfig's impersonation becomes headers, and what Tern cannot do is listed`() throws {
        let file = """
            current-context: c
            contexts: [{name: c, context: {cluster: k, user: u}}]
            clusters: [{name: k, cluster: {server: "https://a:1", proxy-url: "http://b"}}]
            users: [{name: u, user: {as: nobody, as-groups: [g], as-user-extra: {a: [b]}, password: p}}]
            """
        let context = try UserContext(files: [(".", try YAML.parse(file))])
        #expect(context.impersonation.map { "\($0): \($1)" } == ["impersonate-user: nobody", "impersonate-group: g"])
        #expect(context.unread == ["proxy-url", "password", "as-user-extra"])
    }

    @Test func `taking an acceptance back twice succeeds, unless the finding stays accepted`() throws {
        var accepted = AcceptedFindings()
        #expect(try Acceptance.takeBack("no-backups", subject: nil).changed(accepted) == accepted)
        #expect(throws: CommandFailure.self) { try Acceptance.takeBack("no-backps", subject: nil).changed(accepted) }
        accepted.accept(.noBackups)
        #expect(throws: CommandFailure.self) { try Acceptance.takeBack("no-backups", subject: "m1").changed(accepted) }
    }

    @Test func `the newest term decides who leads, and a master that has not joined does not speak`() {
        let masters: [JSON] = [
            ["name": "m1", "status": ["role": "leader", "leader": "m1", "term": 2]],
            ["name": "m2", "status": ["message": "not joined"]], ["name": "m3", "status": .null],
            ["name": "m4", "status": ["role": "follower", "leader": "m2", "term": 3]]
        ]
        let standing = MasterSurvey(relayed: ["masters": .array(masters)])
        #expect(standing.leader == "m2" && standing.term == 3)
        #expect(standing.masters.map { $0.report != nil } == [true, false, false, true])
        #expect(standing.spokesman?.role == "leader")
    }
}
