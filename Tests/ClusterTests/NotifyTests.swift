// `tern notify` with the real program on three masters, which are killed. The receivers listen on loopback: a real
// Alertmanager, and a server that records its requests.
import API
import APIClient
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Synchronization
import TestSupport
import Testing

/// Stands for ntfy and for a dead man's switch. It refuses paths that begin with `/refused`.
private final class Recorder: HTTPService {
    private let requests = Mutex<[String]>([])
    let isDown = Atomic<Bool>(false)

    /// The title and the body of each message that was taken.
    var messages: [String] { requests.withLock { $0.filter { $0.hasPrefix("POST") } } }
    var signsOfLife: Int { requests.withLock { $0.count { $0.hasPrefix("GET") } } }

    func count(_ words: String) -> Int { messages.count { $0.contains(words) } }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let isRefused =
            request.path.hasPrefix("/refused") || (request.method == "POST" && isDown.load(ordering: .relaxed))
        let headers = ["authorization", "x-title"].compactMap { request.header($0) }.joined(separator: " ")
        if !isRefused {
            requests.withLock { $0.append("\(request.method) \(headers)\n\(String(buffer: request.body))") }
        }
        let body = request.path == "/deleted" ? "OK (not found)" : request.path
        response.send(status: isRefused ? 503 : 200, headers: [], body: ByteBuffer(string: body))
    }

    /// Runs `body` with this server's `host:port`.
    func serving(_ body: (String) async throws -> Void) async throws {
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: FreePort.take(), tls: nil), service: self,
            group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
        let port = try await server.start()
        do { try await body("127.0.0.1:\(port)") } catch { Issue.record(error) }
        await server.stop(grace: .milliseconds(10))
    }
}

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(15)))
struct NotifyTests {
    private static let alertmanager: String? = Shell.find("prometheus-alertmanager") ?? Shell.find("alertmanager")
    private let user = FirstClusterTests.Newcomer()

    /// The leader first.
    private func masters() async throws -> [String] {
        let leader = try await eventualValue("a leader") { user.attempt("leader").wholeMatch(of: /(m\d)\n/)?.1 }
        return [String(leader)] + ["m1", "m2", "m3"].filter { $0 != leader }
    }

    private func waitUntilWell() async throws {
        try await eventually("the verdict is ok") { user.attempt("status --nagios") == "TERN OK - ok\n" }
    }

    @Test(.enabled(if: NotifyTests.alertmanager != nil, "needs Alertmanager"))
    func `an Alertmanager gets the alerts through a fail-over and without a majority`() async throws {
        let address = "127.0.0.1:\(FreePort.take())"
        _ = Shell.run("echo '{route: {receiver: a}, receivers: [{name: a}]}' > \(user.folder)/am.yml")
        let receiver = ChildProcess(
            "\(Self.alertmanager ?? "") --config.file am.yml --storage.path am --web.listen-address \(address) "
                + "--cluster.listen-address=", in: user.folder)
        defer { receiver.end() }
        let url = "http://\(address)/api/v2/alerts"
        func firing() -> [String] {
            let answer = Shell.run("curl -sf --noproxy '*' --max-time 20 \(url)")
            do {
                let labels = try JSON.parse(Array(answer.utf8)).elements.map { $0["labels"]?.stringMap ?? [:] }
                return labels.map { one in
                    ["alertname", "name", "subject"].compactMap { one[$0] }.joined(separator: " ")
                }
            } catch { return [answer] }
        }
        try await eventually("Alertmanager answers: \(receiver.log)") { firing().isEmpty }
        try await user.withCluster("--loopback") { _, _ in
            try await waitUntilWell()
            #expect(try user.tern("notify enable \(url)").contains("in the format alertmanager"))
            #expect(Set(firing()) == ["TernTest m1", "TernTest m2", "TernTest m3"])

            let first = try await masters()[0]
            try user.tern("dev kill \(first)")
            try await eventually("the death is told: \(firing())") {
                firing().contains("TernAtRisk master-down \(first)")
            }
            #expect(user.attempt("status --nagios").hasSuffix("[exit 1]\n"))

            let second = try await masters()[0]
            try user.tern("dev kill \(second)")
            try await eventually("the outage is told: \(firing())") {
                firing().contains("TernFailing no-majority cluster")
            }
            #expect(user.attempt("status --nagios").hasSuffix("[exit 2]\n"))

            // Each master that has sent an alert is killed before the alert ends.
            let last = try #require(["m1", "m2", "m3"].first { $0 != first && $0 != second })
            try await eventually("the message is recorded") {
                Shell.run("find \(user.folder)/.tern -name notices.json").contains(last)
            }
            try user.tern("dev kill \(last)")
            for master in [first, second, last] { try user.tern("dev start \(master)") }
            try await eventually("all is resolved: \(firing())") { firing().allSatisfy { $0.hasPrefix("TernTest") } }
        }
    }

    @Test func `a message that waits for its receiver outlives the leader, and stops the sign of life`() async throws {
        let receiver = Recorder()
        try await receiver.serving { address in
            try await user.withCluster("--loopback") { _, client in
                try await waitUntilWell()
                try await enable(receiver, at: address)
                let follower = ChildProcess("./tern history --follow --since 0", in: user.folder)
                defer { follower.end() }

                receiver.isDown.store(true, ordering: .relaxed)
                let order = try await masters()
                try user.tern("dev kill \(order[1])")
                try await eventually("the failure shows") { user.attempt("notify").contains("the status 503") }
                let signs = receiver.signsOfLife
                try await eventually("the finding has an Event") {
                    let options = ListOptions(fieldSelector: "reason=FindingBegan,type=Warning")
                    let events: [JSON] = try await client.list(.events, namespace: "kube-system", options).items
                    return events.contains { $0.text.contains("master-down (\(order[1]))") }
                }
                try user.tern("dev start \(order[1])")
                try await waitUntilWell()
                // One call may have been under way.
                #expect(receiver.signsOfLife <= signs + 1)
                let leader = try await masters()[0]
                try user.tern("dev kill \(leader)")
                receiver.isDown.store(false, ordering: .relaxed)
                try await eventually("the next leader tells the fault: \(receiver.messages)") {
                    receiver.count("master-down (\(order[1])), at risk: ") > 0
                }
                try await eventually("the next leader gives signs of life") { receiver.signsOfLife > signs + 2 }
                try await eventually("the history is followed: \(follower.log)") {
                    follower.log.contains("was elected")
                }
                #expect(follower.log.ranges(of: "Finding master-down (\(order[1])) began").count == 1)

                #expect(try user.tern("notify disable --yes") == "The masters send nothing.\n")
                #expect(user.attempt("notify test").contains("it has no settings"))
                #expect(Shell.run("grep -r secret-topic \(user.folder)/.tern") == "[exit 1]\n")
            }
        }
    }

    /// Settings that fail their test are not stored, and no output has a URL's secret.
    private func enable(_ receiver: Recorder, at address: String) async throws {
        let refusal = user.attempt("notify enable http://\(address)/refused/secret-topic")
        #expect(refusal.contains("m2: http://\(address) answers with the status 503"), "\(refusal)")
        let unknown = user.attempt("notify enable --alive-url http://\(address)/deleted")
        #expect(unknown.contains("knows no check with this URL"), "\(unknown)")
        #expect(try user.tern("notify -o json") == "{\"state\":\"off\"}\n")
        let flags = "--name shop --alive-url http://\(address)/alive --alive-every 1s"
        let output = try user.tern("notify enable http://me:p%40ss@\(address)/secret-topic \(flags)")
        let shown = try user.tern("notify")
        #expect(!(refusal + output + shown).contains("secret-topic") && shown.contains("in the format ntfy"))
        try user.tern("notify test")
        #expect(receiver.count("POST Basic bWU6cEBzcw== shop: test\n") == 6, "\(receiver.messages)")
        try await eventually("the leader gives signs of life") { receiver.signsOfLife > 8 }
    }
}
