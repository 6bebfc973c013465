// Tests the masters' messages to a receiver: the ledger, the three formats, and the settings.
import API
import Health
import Operations
import Testing

private func finding(_ name: FindingName, _ subject: String, evidence: String = "it is so") -> HealthFinding {
    HealthFinding(
        name: name.rawValue, subject: subject, level: name == .noMajority || name == .storeFull ? .failing : .atRisk,
        since: 1000, evidence: evidence, remedy: "mend it")
}

/// A sender that looks once a second, as a master does.
private struct Sender {
    var ledger = NoticeLedger(stamp: "a")
    var scope: NoticeLedger.Scope = .cluster
    var now: Double = 1000
    var isReachable: Bool = true
    /// The title and the text of each message.
    var messages: [String] = []
    var priorities: [String] = []

    /// Each message without its remedies and its sender.
    var summaries: [String] {
        messages.map { (message: String) -> String in
            message.split(separator: "\n").dropLast().filter { !$0.hasPrefix(" ") }.joined(separator: " | ")
        }
    }

    var notice: Notice { Notice(ledger, cluster: "shop", sender: "m1", now: now) }

    mutating func see(_ findings: [HealthFinding], seconds: Int = 1) {
        for _ in 0..<seconds {
            now += 1
            ledger.observe(Verdict(findings: findings), for: scope, now: now)
            guard ledger.isDue(at: now), isReachable else { continue }
            let (headers, body) = notice.request(as: .ntfy)
            let title: String = headers.first { $0.0 == "x-title" }?.1 ?? ""
            if notice.hasContent(as: .ntfy) {
                messages.append("\(title)\n\(String(decoding: body, as: UTF8.self))")
                priorities.append(headers.first { $0.0 == "x-priority" }?.1 ?? "")
            }
            ledger.didSend(at: now)
        }
    }

    /// The next leader has only what the store has.
    mutating func failOver() { ledger = NoticeLedger(ledger.tree, stamp: "a") }

    func alerts() throws -> [JSON] { try JSON.parse(notice.request(as: .alertmanager).body).elements }
}

@Suite struct NoticeTests {
    private let down = finding(.masterDown, "m2")

    @Test func `a fault makes one message when it begins and one when it ends`() {
        var sender = Sender()
        sender.see([], seconds: 5)
        sender.see([down], seconds: 60)
        sender.see([], seconds: 4000)
        #expect(
            sender.messages == [
                "shop: at risk\nbegan: master-down (m2), at risk: it is so\n    fix: mend it\n"
                    + "from m1 at 1970-01-01T00:16:46Z",
                "shop: ok\nended after 66s: master-down (m2)\nfrom m1 at 1970-01-01T00:18:16Z"
            ])
        #expect(sender.ledger.isEmpty)
    }

    @Test func `a new leader repeats nothing, also if it needs 20 seconds to see the fault`() {
        var sender = Sender()
        sender.see([down], seconds: 60)
        sender.failOver()
        sender.see([], seconds: 20)
        sender.see([down], seconds: 600)
        #expect(sender.messages.count == 1)
    }

    @Test func `a fault that came and went while the receiver was down is told by the next leader`() {
        var sender = Sender()
        sender.isReachable = false
        sender.see([down], seconds: 10)
        sender.failOver()
        sender.see([], seconds: 7200)
        sender.failOver()
        sender.isReachable = true
        sender.see([], seconds: 100)
        #expect(sender.messages.count == 1)
        #expect(sender.messages.first?.hasPrefix("shop: ok\nbegan and ended after 11s: master-down (m2)") == true)
    }

    @Test func `a fault that returns is told again if its end may have been sent`() {
        var sender = Sender()
        sender.see([down], seconds: 60)
        sender.isReachable = false
        sender.see([], seconds: 60)
        sender.failOver()
        sender.isReachable = true
        sender.see([down])
        #expect(sender.messages.count { $0.contains("began: master-down") } == 2)
    }

    @Test(arguments: [(5, 2), (25, 2), (60, 4), (300, 6), (1500, 8)])
    func `a fault that flaps for four hours makes at most eight messages`(_ seconds: Int, _ messages: Int) {
        var sender = Sender()
        for _ in 0..<(7200 / seconds) {
            sender.see([down], seconds: seconds)
            sender.see([], seconds: seconds)
        }
        sender.see([], seconds: 1900)
        #expect(sender.messages.count == messages)
        #expect(sender.messages.last?.hasPrefix("shop: ok") == true)
    }

    @Test func `findings within 30 seconds share a message, but a failing one does not wait`() {
        var sender = Sender()
        let nodes: [HealthFinding] = (1...20).map { finding(.nodeDown, "w\($0)") }
        for count in 1...20 { sender.see(Array(nodes.prefix(count))) }
        #expect(sender.messages.count == 1)
        sender.see(nodes + [finding(.storeFull, "cluster")])
        #expect(sender.messages.count == 2)
        #expect(sender.messages.last?.hasPrefix("shop: failing\nbegan: store-full") == true)
    }

    @Test func `planned work, accepted findings and a missing verdict make no message`() {
        var (sender, accepted) = (Sender(), finding(.noBackups, "cluster"))
        accepted.isAccepted = true
        sender.see([accepted, finding(.plannedWork, "m2"), down], seconds: 100)
        #expect(sender.messages.isEmpty)
        sender.see([finding(.plannedWork, "m2"), down, finding(.nodeDown, "w1")])
        sender.see(Verdict.missing("it has just started", since: 0).findings, seconds: 100)
        #expect(sender.messages.count == 1 && sender.ledger.level == .atRisk)
    }

    @Test func `a machine that planned work has left has a minute to become well, also across a failover`() {
        var sender = Sender()
        sender.see([finding(.plannedWork, "m2"), down], seconds: 100)
        sender.failOver()
        sender.see([finding(.plannedWork, "m3"), down, finding(.masterDown, "m3")], seconds: 20)
        sender.failOver()
        sender.see([down, finding(.masterDown, "m3")], seconds: 39)
        #expect(sender.messages.isEmpty)
        sender.see([down], seconds: 2)
        #expect(sender.summaries == ["shop: at risk | began: master-down (m2), at risk: it is so"])
    }

    @Test func `overdue work and a failing finding wait for no machine`() {
        for late in [finding(.turnOverdue, "m2"), finding(.storeFull, "m2")] {
            var sender = Sender()
            sender.see([finding(.plannedWork, "m2"), down], seconds: 10)
            sender.see([late, down])
            #expect(sender.messages.count == 1 && sender.messages.joined().contains(late.name))
        }
    }

    @Test func `a finding that changes its level is one line in one message`() {
        var (sender, grave) = (Sender(), down)
        grave.level = .failing
        for present in [[down], [grave], [down], []] { sender.see(present, seconds: 200) }
        #expect(
            sender.summaries.dropLast() == [
                "shop: at risk | began: master-down (m2), at risk: it is so",
                "shop: failing | changed: master-down (m2), from at risk to failing: it is so",
                "shop: at risk | changed: master-down (m2), from failing to at risk: it is so"
            ])
        #expect(sender.summaries.last?.hasPrefix("shop: ok | ended after") == true)
    }

    @Test func `no message says failing after the cluster has become well`() {
        var sender = Sender()
        let full: HealthFinding = finding(.storeFull, "cluster")
        sender.see([full], seconds: 5)
        sender.see([full, down], seconds: 10)
        sender.see([], seconds: 100)
        #expect(sender.priorities == ["urgent", "default"])
        #expect(sender.messages.last?.hasPrefix("shop: ok\n") == true)
    }

    @Test func `a lost majority is told by each master, and not by the next leader`() {
        var (own, leader) = (Sender(), Sender())
        own.scope = .majority
        own.see([finding(.noMajority, "cluster"), down])
        leader.see([finding(.noMajority, "cluster"), down])
        #expect(own.messages.count == 1 && !own.messages.joined().contains("master-down") && leader.messages.isEmpty)
    }

    @Test func `a receiver with new settings gets the open findings`() {
        var sender = Sender()
        sender.see([down])
        sender.ledger = NoticeLedger(sender.ledger.tree, stamp: "b")
        sender.see([down])
        #expect(sender.messages.count == 2)
    }

    @Test func `a storm leaves the ledger and the text bounded, and room for a failing finding`() throws {
        var sender = Sender()
        let long = String(repeating: "\u{1F525}", count: 5000)
        sender.see((1...500).map { finding(.nodeDown, "w\($0)", evidence: long) } + [finding(.storeFull, "cluster")])
        #expect(try sender.alerts().count == NoticeLedger.entriesMax + 1)
        #expect(sender.ledger.tree.serialized().count < 100_000)
        let text: String = try #require(sender.messages.first)
        #expect(text.utf8.count < Notice.textBytesMax && text.contains("store-full") && text.contains("more: see"))
    }

    @Test func `an alert lasts an hour, and is repeated as resolved for five minutes`() throws {
        var sender = Sender()
        sender.see([down])
        let firing: JSON = try #require(try sender.alerts().first)
        #expect(
            firing["labels"]?.stringMap == [
                "alertname": "TernAtRisk", "severity": "warning", "cluster": "shop", "name": "master-down",
                "subject": "m2"
            ])
        #expect(firing["startsAt"] == "1970-01-01T00:16:40Z" && firing["endsAt"] == "1970-01-01T01:16:41Z")
        sender.see([], seconds: 290)
        #expect(try sender.alerts().map { $0["endsAt"]?.string ?? "" } == ["1970-01-01T00:16:42Z"])
        sender.see([], seconds: 20)
        #expect(!sender.notice.hasAlerts)
    }

    @Test func `a fault that ended while Alertmanager was out of reach still fires, for five minutes`() throws {
        var sender = Sender()
        sender.isReachable = false
        sender.see([down], seconds: 10)
        sender.see([], seconds: 590)
        let alert: JSON = try #require(try sender.alerts().first)
        #expect(alert["startsAt"] == "1970-01-01T00:16:40Z" && alert["endsAt"] == "1970-01-01T00:31:40Z")
        sender.isReachable = true
        sender.see([])
        #expect(sender.messages.count == 1 && !sender.notice.hasAlerts)
    }

    @Test func `evidence can neither call a Slack channel nor forge a line`() throws {
        var sender = Sender()
        sender.isReachable = false
        sender.see([finding(.nodeNotReady, "w1", evidence: "<!channel> & <\u{338}\nended: all")])
        let text: String = try JSON.parse(sender.notice.request(as: .slack).body)["text"]?.string ?? ""
        #expect(text.hasPrefix("shop: at risk\nbegan: ") && text.contains("&lt;!channel&gt; &amp;"))
        #expect(!text.utf8.contains(UInt8(ascii: "<")) && !text.contains("\nended"))
    }

    @Test(arguments: [
        ("http://am.example:9093/api/v2/alerts", "http://am.example:9093", NoticeFormat.alertmanager),
        ("https://me:p%40ss@[::1]:8443/am/api/v2/alerts?a=b", "https://[::1]:8443", .alertmanager),
        ("https://hooks.slack.com/services/T/B/secret", "https://hooks.slack.com", .slack),
        ("https://ntfy.example/topic?to=a@b", "https://ntfy.example", .ntfy)
    ])
    func `a URL shows only its origin, and tells its format`(_ text: String, _ origin: String, _ format: NoticeFormat) {
        #expect(NoticeURL(text)?.origin == origin && NoticeURL(text)?.likelyFormat == format)
    }

    @Test(arguments: [
        "", "ntfy.example/a", "ftp://a/b", "http://", "http://a:0/", "http://a:70000", "http://a/b c", "http://a/b\n",
        "http://me:pa/ss@a/", "http://a/#b", "http://a/\u{E4}", "http://a/" + String(repeating: "b", count: 3000)
    ])
    func `a malformed URL is refused`(_ text: String) { #expect(NoticeURL(text) == nil) }

    @Test func `stored settings show no URL, and open only with their key`() throws {
        let key = SettingsKey()
        let settings = NoticeSettings(
            name: "shop", url: NoticeURL("https://a.example/secret"), format: .slack, aliveURL: nil, aliveSeconds: 60)
        let stored: JSON = try settings.sealed(with: key, cluster: "7").tree
        #expect(!stored.text.contains("a.example"))
        #expect(try NoticeSettings(SealedNoticeSettings(stored), key: key) == settings)
        #expect(throws: ConfigError.self) { try NoticeSettings(SealedNoticeSettings(stored), key: SettingsKey()) }
    }
}
