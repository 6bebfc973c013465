import API
import Health
import Testing

private let start: Int64 = 1_800_000_000_000
private let (minute, hour, day): (Int64, Int64, Int64) = (60_000, 3_600_000, 86_400_000)

/// The store's keys, as the leaders of successive terms share them.
private struct Store {
    var keys: [String: JSON] = [:]

    var history: ClusterHistory { ClusterHistory(records: Array(keys)) }

    func messages(now: Int64 = start + day) -> [String] { history.entries(now: now).map(\.message) }

    /// A new leader reads the history, observes and writes. Returns the number of keys that it wrote.
    @discardableResult mutating func lead(_ observe: (inout ClusterHistory) -> Void) -> Int {
        var history: ClusterHistory = history
        observe(&history)
        let changes = history.changes(limit: .max)
        for (key, value) in changes {
            if value.isNull { keys.removeValue(forKey: key) } else { keys[key] = value }
        }
        history.didWrite(changes)
        #expect(!history.hasChanges)
        return changes.count
    }
}

private func moment(_ milliseconds: Int64) -> MasterJournal.Moment {
    MasterJournal.Moment(wall: start + milliseconds, uptime: .milliseconds(milliseconds))
}

/// The journal of a master that has followed m1 in term 1.
private func journal(_ name: String) -> MasterJournal {
    var journal = MasterJournal(master: name, electionTimeout: .milliseconds(150))
    journal.follow("m1", term: 1, at: moment(0))
    return journal
}

private func sent(_ journal: MasterJournal) -> JournalExcerpt {
    JournalExcerpt(journal.excerpt.tree, of: journal.excerpt.master)
}

private func finding(_ name: String, since: Int64) -> HealthFinding {
    HealthFinding(
        name: name, subject: "m2", level: .atRisk, since: Double(start + since) / 1000, evidence: "no answer",
        remedy: "")
}

private func nodes(_ readiness: NodeSighting.Readiness, version: String = "v1") -> [NodeSighting] {
    [NodeSighting("w1", readiness, version: version)]
}

@Suite struct HistoryFoldingTests {
    @Test func `a thousand evictions from one node are one entry`() {
        var store = Store()
        let evictions: [NodeIncident] = (1...1000).map { (number: Int64) -> NodeIncident in
            NodeIncident(evicted: "a/p\(number)", from: "w1", isFenced: false, revision: number, now: start + number)
        }
        // The first leader dies in the middle, and the second one has seen all.
        store.lead { $0.observe(evictions: Array(evictions.prefix(400)), complete: 0, now: start) }
        store.lead { $0.observe(evictions: evictions, complete: 0, now: start) }
        let entries: [HistoryEntry] = store.history.entries(now: start + day)
        #expect(entries.map(\.count) == [1000])
        #expect(entries.first?.message == "Pod a/p1000 was evicted from w1.")
        #expect(store.lead { $0.observe(evictions: evictions, complete: 5000, now: start) } == 0)
    }

    @Test(arguments: [(Int64(20_000), false), (Int64(3_000_000), false), (Int64(10), true)])
    func `a storm pushes out nothing else, and its count is kept`(pause: Int64, isManyNodes: Bool) {
        var store = Store()
        let end: Int64 = start + hour + 600 * pause
        store.lead { history in
            history.add(HistoryEntry(.election, "m1", at: start, "elected"), now: start)
            history.add(HistoryEntry(.nodeLost, "lone", at: start, "lone is lost"), now: start)
            for number in Int64(0)..<600 {
                let time: Int64 = start + hour + number * pause
                history.add(HistoryEntry(.nodeLost, isManyNodes ? "w\(number)" : "w", at: time, "lost"), now: time)
            }
        }
        let entries: [HistoryEntry] = store.history.entries(now: end)
        #expect(entries.prefix(2).map(\.message) == ["elected", "lone is lost"])
        #expect(entries.dropFirst(2).reduce(0) { $0 + $1.count } == 600)
        #expect(store.keys.count <= HistoryShelf.slotCount + 1)
    }

    @Test func `an entry is shown for 30 days, and then gives up its key`() {
        var store = Store()
        store.lead { $0.add(HistoryEntry(.repair, "w1", at: start, "old"), now: start) }
        #expect(store.messages(now: start + 30 * day) == ["old"])
        #expect(store.messages(now: start + 30 * day + 1) == [])
        #expect(store.history.entries(since: start + 1, now: start + day) == [])
        store.lead { $0.add(HistoryEntry(.repair, "w1", at: start + 31 * day, "new"), now: start + 31 * day) }
        #expect(store.keys.count == 1)
    }

    @Test func `text from outside is one short line without control characters`() {
        let text: String = "a\u{1B}[2J\nb" + String(repeating: "é\u{301}", count: 5000)
        let entry = HistoryEntry(.repair, text, at: start, text)
        #expect(entry.message.hasPrefix(#"a\u{1B}[2J\nb"#))
        #expect(entry.message.utf8.count <= 400 && entry.subject.utf8.count <= 128)
        #expect(HistoryEntry(entry.tree) == entry)
    }

    @Test func `records that this build cannot read are left alone`() {
        var store = Store()
        store.keys = ["entries/later/0": ["kind": "later", "time": "2027-01-15T08:00:00Z"], "entries/repair/x": 7]
        #expect(store.lead { $0.observe(nodes: [], now: start) } == 0)
        #expect(store.messages() == [])
    }

    @Test func `the table shows a folded entry with its count`() {
        var history = ClusterHistory(records: [])
        for time in [start, start + minute] { history.add(HistoryEntry(.eviction, "w1", at: time, "Gone."), now: time) }
        let answer = HistoryAnswer(master: "m1", hasLeader: true, revision: 1, entries: history.entries(now: start))
        #expect(
            HistoryAnswer(answer.tree)?.lines == [
                "TIME (UTC)           KIND      WHAT HAPPENED",
                "2027-01-15 08:00:00  eviction  2 times until 2027-01-15 08:01:00. The last: Gone."
            ])
    }
}

@Suite struct HistoryHarmTests {
    private func orders(in store: Store) -> [ClusterHistory.Record] {
        Array(store.keys.filter { $0.key.hasPrefix(HistoryOrder.folder) })
    }

    private func place(_ machine: String, in store: inout Store) {
        let order = HistoryOrder(HistoryEntry(.removal, machine, at: start, "User jane removed \(machine)."))
        store.keys[String(order.key.dropFirst(ClusterHistory.prefix.count))] = order.value
    }

    @Test func `an order becomes one entry, although its first write fails and its first leader dies`() {
        var store = Store()
        place("w1", in: &store)
        let waiting: [ClusterHistory.Record] = orders(in: store)
        var lost: ClusterHistory = store.history
        lost.observe(orders: waiting, now: start)
        #expect(store.messages().isEmpty)
        store.lead { history in
            for _ in 0..<3 { history.observe(orders: waiting, now: start) }
        }
        #expect(store.messages() == ["User jane removed w1."])
        #expect(orders(in: store).isEmpty)
    }

    @Test func `many orders are counted in several rounds, and one of a newer build stays`() {
        var store = Store()
        store.keys["orders/later"] = ["kind": "later", "time": "2027-01-15T08:00:00Z"]
        for number in 0..<150 { place("w\(number)", in: &store) }
        for left in [51, 1, 1] {
            let waiting: [ClusterHistory.Record] = orders(in: store)
            store.lead { $0.observe(orders: waiting, now: start) }
            #expect(orders(in: store).count == left)
        }
        let counts: [Int64] = store.history.entries(now: start).map(\.count)
        #expect(counts.reduce(0, +) == 150)
    }

    @Test func `a kubelet's second eviction does not hide its first`() {
        var store = Store()
        let evictions: [NodeIncident] = [
            NodeIncident(evicted: "shop/db-0", by: "w1", reason: "The disk is full.", revision: 1, now: start),
            NodeIncident(evicted: "shop/git", by: "w1", reason: nil, revision: 2, now: start + 20_000)
        ]
        for _ in 0..<2 { store.lead { $0.observe(evictions: evictions, complete: 0, now: start) } }
        #expect(
            store.messages() == ["Node w1 evicted pod shop/db-0: The disk is full.", "Node w1 evicted pod shop/git."])
    }

    @Test func `planned work begins for a machine when the turn reaches it`() {
        var store = Store()
        store.lead { $0.observe(findings: [finding("planned-work", since: 0)], now: start + minute) }
        let times: [Int64] = store.history.entries(now: start + day).map(\.time)
        #expect(times == [start + minute])
    }
}

@Suite struct HistoryElectionTests {
    @Test(arguments: [
        (false, Int64(1), "the process of the leader m1 ended. There was no leader for 40 ms."),
        (true, Int64(1), "the leader m1 fell silent. There was no leader for at least 190 ms."),
        (true, Int64(2), "the leader m1 handed over. There was no leader for 40 ms.")
    ])
    func `an election is recorded once, with its reason and length`(isConnected: Bool, term: Int64, reason: String) {
        var (winner, voter, store) = (journal("m2"), journal("m3"), Store())
        winner.loseLeader(isConnected: isConnected, at: moment(1000))
        winner.explainLoss(term: term, isCandidate: true)
        winner.follow("m2", term: 2, at: moment(1040))
        voter.loseLeader(isConnected: true, at: moment(1030))
        voter.follow("m2", term: 2, at: moment(1041))
        for _ in 0..<2 { store.lead { $0.observe(journals: [sent(voter), sent(winner)], term: 2, now: start) } }
        #expect(store.messages() == ["m2 was elected for term 2, because \(reason)"])
        #expect(winner.excerpt.after(store.history.marks).elections == [])
    }

    @Test func `a winner that has just started takes the survivor's account`() {
        var (survivor, store) = (journal("m1"), Store())
        store.lead { $0.observe(journals: [sent(survivor)], term: 1, now: start) }
        survivor.loseLeader(isConnected: true, at: moment(1000))
        var winner = MasterJournal(master: "m2", electionTimeout: .milliseconds(150))
        winner.follow("m2", term: 2, at: moment(1000 + 10 * minute))
        survivor.follow("m2", term: 2, at: moment(1000 + 10 * minute))
        store.lead { $0.observe(journals: [sent(winner), sent(survivor)], term: 2, now: start) }
        #expect(
            store.messages().last
                == "m2 was elected for term 2, after the leader m1 had lost its quorum. "
                + "There was no leader for at least 10m.")
    }

    @Test func `after a start of all masters, the last write tells how long there was no leader`() {
        var (first, store) = (MasterJournal(master: "m1", electionTimeout: .zero), Store())
        first.follow("m1", term: 7, at: moment(5 * hour)) { start }
        store.lead { $0.observe(journals: [sent(first)], term: 7, now: start) }
        #expect(
            store.messages() == [
                "m1 was elected for term 7, after a start of the masters. There was no leader for at most 5h."
            ])
    }

    @Test func `a master that starts without a majority has that recorded afterwards`() {
        var (first, store) = (MasterJournal(master: "m1", electionTimeout: .zero), Store())
        let finding = HealthFinding(
            name: "no-majority", subject: "cluster", level: .failing, since: Double(start / 1000), evidence: "",
            remedy: "")
        first.observe(Verdict(findings: [finding]), now: start + 6000)
        first.follow("m1", term: 7, at: moment(minute))
        first.observe(Verdict(findings: []), now: start + minute)
        store.lead { $0.observe(journals: [sent(first)], term: 7, now: start + minute) }
        #expect(store.messages().count { $0.hasPrefix("Finding no-majority (cluster)") } == 2)
    }

    @Test func `a leader that died before it wrote is recorded by the next, and a short loss is no election`() {
        var (third, store) = (journal("m3"), Store())
        third.loseLeader(isConnected: true, at: moment(100))
        third.follow("m1", term: 1, at: moment(200))
        for (leader, term) in [("m2", Int64(2)), ("m3", Int64(3))] {
            third.loseLeader(isConnected: false, at: moment(term * 1000))
            third.follow(leader, term: term, at: moment(term * 1000 + 20))
        }
        store.lead { $0.observe(journals: [sent(third)], term: 3, now: start) }
        #expect(store.history.entries(now: start).map(\.subject) == ["m2", "m3"])
        #expect(store.messages().allSatisfy { $0.hasSuffix("no leader for 20 ms.") })
    }

    @Test(arguments: [("a", Int64(9), false), ("b", Int64(9), true), ("a", Int64(2), true)])
    func `a new cluster ID or an earlier term is a restore`(cluster: String, term: Int64, isRestore: Bool) {
        var (first, store) = (MasterJournal(master: "m1", electionTimeout: .zero), Store())
        first.follow("m1", term: 8, at: moment(0))
        store.lead { history in
            history.begin(cluster: "a", term: 8, now: start)
            history.observe(journals: [sent(first)], term: 8, now: start)
        }
        for _ in 0..<2 { store.lead { $0.begin(cluster: cluster, term: term, now: start + hour) } }
        #expect(store.history.entries(now: start).map(\.kind) == (isRestore ? [.election, .restore] : [.election]))
    }
}

@Suite struct HistoryMachineTests {
    @Test func `a node is lost once and returns once, whichever leader sees it`() {
        var store = Store()
        store.lead { $0.observe(nodes: nodes(.notReady(reason: "starting")), now: start) }
        store.lead { $0.observe(nodes: nodes(.ready), now: start) }
        store.lead { $0.observe(nodes: nodes(.silent), now: start + minute) }
        #expect(store.lead { $0.observe(nodes: nodes(.silent), now: start + hour) } == 0)
        store.lead { $0.observe(nodes: nodes(.ready, version: "v2"), now: start + 11 * minute) }
        #expect(
            store.messages() == [
                "Node w1 sends no heartbeats.", "Node w1 changed from v1 to v2.", "Node w1 is ready again after 10m."
            ])
        store.lead { $0.observe(nodes: [], now: start + hour) }
        #expect(store.keys["nodes/w1"] == nil)
    }

    @Test func `what happens while writes fail is written afterwards`() {
        var history = ClusterHistory(records: [])
        history.observe(nodes: nodes(.ready), now: start)
        history.observe(nodes: nodes(.silent), now: start + 1)
        let slow = history.changes(limit: 100)
        history.observe(nodes: nodes(.ready), now: start + 2)
        history.didWrite(slow)
        #expect(history.changes(limit: 100).map(\.key) == ["entries/node-back/0", "nodes/w1"])
    }

    @Test func `a member is lost after five rounds without a byte`() {
        var watch = ContactWatch()
        let contacts: [MasterSighting.Contact?] = [1, 2, 2, 2, 2, 2, 2, 3].enumerated().map {
            watch.round(received: ["m2": UInt64($0.element)], now: Int64($0.offset))["m2"]
        }
        #expect(contacts == [.unknown, .heard, .unknown, .unknown, .unknown, .unknown, .silent(since: 1), .heard])
    }

    @Test func `a master's loss, start, upgrade and address are recorded once`() {
        var store = Store()
        func see(_ contact: MasterSighting.Contact, _ version: String?, holder: String, at time: Int64) -> Int {
            var masters: [MasterSighting] = [MasterSighting("m1", .heard), MasterSighting("m2", contact)]
            (masters[1].version, masters[1].startedAt) = (version, version)
            masters[holder == "m1" ? 0 : 1].heldAddress = "10.0.0.10"
            return store.lead { $0.observe(masters: masters, leader: "m1", now: start + time) }
        }
        #expect(see(.heard, "v1", holder: "m2", at: 0) > 0)
        #expect(see(.silent(since: start + 1000), nil, holder: "m1", at: 6000) > 0)
        #expect(see(.unknown, nil, holder: "m1", at: 7000) == 0)
        #expect(see(.heard, "v2", holder: "m1", at: 31_000) > 0)
        #expect(see(.heard, "v2", holder: "m1", at: day) == 0)
        #expect(
            store.messages() == [
                "The virtual IP 10.0.0.10 is on m2.", "Master m2 does not answer the leader m1.",
                "The virtual IP 10.0.0.10 moved from m2 to m1.", "Master m2 started again.",
                "Master m2 changed from v1 to v2.", "Master m2 is back after 30.0 s."
            ])
    }

    @Test func `a repair counts once for each write of its Event, and only for a known node`() {
        var store = Store()
        func repair(_ node: String, _ revision: String) -> NodeIncident? {
            let event: JSON = [
                "metadata": ["resourceVersion": .string(revision)], "reason": "Repaired", "message": "ip_forward",
                "involvedObject": ["kind": "Node", "name": .string(node)], "lastTimestamp": "2090-01-01T00:00:00Z"
            ]
            return NodeIncident(repair: event, now: start)
        }
        store.lead { $0.observe(nodes: nodes(.ready), now: start) }
        for revision in ["5", "5", "9"] {
            store.lead { $0.observe(repairs: [repair("w1", revision), repair("x", "7")].compactMap { $0 }, now: start) }
        }
        let entries: [HistoryEntry] = store.history.entries(now: start)
        #expect(entries.map(\.message) == ["Node w1 made a repair: ip_forward"])
        #expect(entries.first?.count == 2 && entries.first?.time == start)
    }

    @Test func `a load balancer's move is recorded once by all leaders, with the worker's time`() throws {
        var store = Store()
        let address: IPAddress = try #require(IPAddress("fd00::9"))
        let moves: [NodeIncident] = [("w1", "5"), ("x", "7")].compactMap { (node: String, revision: String) in
            var event: JSON = BalancerMove.event(address, to: node, at: start)
            event["metadata", "resourceVersion"] = .string(revision)
            return NodeIncident(move: event, now: start + minute)
        }
        store.lead { $0.observe(nodes: nodes(.ready), now: start) }
        for _ in 0..<2 { store.lead { $0.observe(moves: moves, now: start + minute) } }
        let message: String = "Node w1 took the load balancer's address fd00::9."
        #expect(store.history.entries(now: start) == [HistoryEntry(.balancerMoved, "fd00::9", at: start, message)])
    }
}

@Suite struct HistoryFindingTests {
    @Test func `a finding that a new leader sees late does not begin again`() {
        var store = Store()
        store.lead { $0.observe(findings: [finding("master-down", since: 0)], now: start) }
        store.lead { history in
            history.observe(findings: [], now: start + minute)
            history.observe(findings: [finding("master-down", since: minute)], now: start + minute + 15_000)
        }
        #expect(store.lead { $0.observe(findings: [finding("master-down", since: 0)], now: start + 2 * minute) } == 0)
        // One leader sees it go, and the next one records that time.
        for time in [5 * minute, hour] { store.lead { $0.observe(findings: [], now: start + time) } }
        #expect(
            store.messages() == [
                "Finding master-down (m2) began, at risk: no answer", "Finding master-down (m2) ended after 5m."
            ])
    }

    @Test func `what survivors saw without a majority is recorded afterwards, once`() {
        var (survivors, store) = ([journal("m2"), journal("m3")], Store())
        for index in survivors.indices {
            survivors[index].observe(Verdict(findings: [finding("passing", since: 0)]), now: start)
            survivors[index].observe(Verdict(findings: []), now: start + 500)
            survivors[index].loseLeader(isConnected: false, at: moment(1000))
            survivors[index].observe(Verdict(findings: [finding("no-majority", since: 2000)]), now: start + 2000)
            survivors[index].observe(Verdict(findings: []), now: start + 2000 + hour + Int64(index))
        }
        store.lead { $0.observe(journals: survivors.map(sent), term: 2, now: start + 2 * hour) }
        #expect(store.lead { $0.observe(journals: survivors.map(sent), term: 3, now: start + 3 * hour) } == 0)
        #expect(
            store.messages() == [
                "Finding no-majority (m2) began on m2, at risk: no answer", "Finding no-majority (m2) ended after 60m."
            ])
    }
}
