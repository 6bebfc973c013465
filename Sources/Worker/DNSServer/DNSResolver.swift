// Resolves one DNS query: from the cluster's zone, from the cache, or from upstream servers. Everything runs on one
// event loop, except the arrival of upstream responses. When queries arrive faster than they are answered, they wait in
// a queue in which clients take turns, and not in the socket's buffer, which one client could fill.
import NIOCore
import NetDNS
import Synchronization

/// A query, with its client and the way to reply.
struct DNSRequest: Sendable {
    var query: DNSQuery
    /// The client's address, for sharing the loop and the slots for forwarded queries fairly.
    var client: String
    var overTCP: Bool
    var reply: @Sendable ([UInt8]) -> Void

    /// The size limit of the reply.
    var bytesMax: Int { overTCP ? 65535 : query.udpBytesMax }

    func answer(_ response: DNSResponse) { reply(response.encoded(for: query, bytesMax: bytesMax)) }

    func replyWithError(_ code: UInt8) { answer(DNSResponse(code: code, isAuthoritative: false)) }
}

final class DNSResolver: Sendable {
    /// How long a query waits for the zone's initial sync. It is shorter than the 5 s after which clients retry.
    static let syncWaitMax = TimeAmount.seconds(3)
    /// How long a stopping server waits for pending answers.
    static let drainWaitMax = TimeAmount.seconds(1)

    /// After so much work on queries the resolver pauses, and the loop reads its sockets.
    private static let sliceTime: TimeAmount = .milliseconds(1)
    private static let pauseTime: TimeAmount = .microseconds(50)
    /// The limit on waiting queries. A client that has used its share of it gets SERVFAIL.
    private static let backlogMax: Int = 16_384

    private struct Backlog {
        var queue: FairQueue<DNSRequest> = FairQueue(limit: DNSResolver.backlogMax)
        /// The time spent on queries since the last pause. The resolver is paused while it is `sliceTime` or more.
        var spent: TimeAmount = .zero
    }

    private static let headerBytes = 12
    /// The QR bit in the third byte of the header, which is set in responses.
    private static let responseFlag: UInt8 = 0x80

    private let zone: SharedZone
    private let forwarder: DNSForwarder
    private let loop: any EventLoop
    private let cache = Mutex(AnswerCache())
    private let backlog: Mutex<Backlog> = Mutex(Backlog())
    let additions: Mutex<DNSAdditions> = Mutex(DNSAdditions())
    /// The number of unanswered questions.
    private let pendingCount = Atomic(0)

    init(zone: SharedZone, forwarder: DNSForwarder, loop: any EventLoop) {
        self.zone = zone
        self.forwarder = forwarder
        self.loop = loop
    }

    /// Resolves a query and calls `reply` once with the answer, now or later. Packets that are not queries get no
    /// reply, and the result is then false.
    @discardableResult
    func resolve(
        _ bytes: [UInt8], client: String, overTCP: Bool, _ reply: @escaping @Sendable ([UInt8]) -> Void
    ) -> Bool {
        let query: DNSQuery
        do {
            query = try DNSQuery(decoding: bytes)
        } catch {
            let isQuery = bytes.count >= Self.headerBytes && (bytes[2] & Self.responseFlag) == 0
            if isQuery { reply(Self.formatError(bytes)) }
            return isQuery
        }
        guard !query.isResponse else { return false }
        pendingCount.add(1, ordering: .relaxed)
        let request = DNSRequest(query: query, client: client, overTCP: overTCP) { [self] answer in
            reply(answer)
            pendingCount.subtract(1, ordering: .relaxed)
        }
        // Only standard queries (opcode 0) with EDNS version 0 and class IN (1) are supported.
        if query.opcode != 0 {
            request.replyWithError(DNSCode.notImplemented)
        } else if query.ednsVersion > 0 {
            request.replyWithError(DNSCode.badVersion)
        } else if query.question.class != 1 {
            request.replyWithError(DNSCode.refused)
        } else if backlog.withLock({ $0.queue.add(request, from: client) }) {
            serveBacklog()
        } else {
            request.replyWithError(DNSCode.serverFailure)
        }
        return true
    }

    /// Resolves waiting queries until none is left or the slice is used up. In a pause it does nothing.
    private func serveBacklog() {
        while let request = backlog.withLock({ $0.spent < Self.sliceTime ? $0.queue.take() : nil }) {
            let start = NIODeadline.now()
            resolve(request)
            let spent = backlog.withLock { backlog in
                backlog.spent += .now() - start
                return backlog.spent
            }
            guard spent >= Self.sliceTime else { continue }
            loop.scheduleTask(in: Self.pauseTime) { [self] in
                backlog.withLock { $0.spent = .zero }
                serveBacklog()
            }
        }
    }

    /// Empties the cache.
    func clearCache() { cache.withLock { $0 = AnswerCache() } }

    /// Waits until all queries are answered, for at most `drainWaitMax`.
    func drain() async {
        let deadline = NIODeadline.now() + Self.drainWaitMax
        while pendingCount.load(ordering: .relaxed) > 0, NIODeadline.now() < deadline {
            do { try await Task.sleep(for: .milliseconds(5)) } catch { return }
        }
    }

    private func resolve(_ request: DNSRequest) {
        switch zone.answer(request.query.question, bytesMax: request.bytesMax) {
        case .answer(let response): request.answer(response)
        // `aliases` are CNAME records that lead to `target`, a name outside the zone.
        case .alias(let aliases, let target): resolveAlias(aliases, to: target, request)
        case .notInZone: forward(request)
        case nil:
            // The zone has not synced yet.
            let cancelWait = zone.wait { [self] isComplete in
                if isComplete { resolve(request) } else { request.replyWithError(DNSCode.serverFailure) }
            }
            loop.scheduleTask(in: Self.syncWaitMax) { cancelWait() }
        }
    }

    private func forward(_ request: DNSRequest) {
        if let records = additions.withLock({ $0.records(for: request.query.question) }) {
            return request.answer(DNSResponse(answers: records))
        }
        ask(request.query.question, request) { answer, age in
            guard let answer else { return request.replyWithError(DNSCode.serverFailure) }
            request.reply(answer.shuffled().encoded(for: request.query, age: age, bytesMax: request.bytesMax))
        }
    }

    /// Resolves the target of an ExternalName Service upstream. Most clients expect the addresses in the same response
    /// as the CNAME, and do not send a second query.
    private func resolveAlias(_ aliases: [DNSRecord], to target: DNSName, _ request: DNSRequest) {
        let question = DNSQuestion(name: target, type: request.query.question.type)
        if let records = additions.withLock({ $0.records(for: question) }) {
            return request.answer(DNSResponse(answers: aliases + records))
        }
        ask(question, request) { answer, age in
            guard let answer else { return request.replyWithError(DNSCode.serverFailure) }
            let records = answer.shuffled().answers.map { record in
                var record = record
                record.secondsToLive = ForwardedAnswer.remaining(record.secondsToLive, age: age)
                return record
            }
            var response = DNSResponse(code: answer.code, answers: aliases + records)
            response.isTruncated = answer.isTruncated
            request.answer(response)
        }
    }

    /// Resolves a question from the cache or from upstream. After a truncated answer the client itself retries over
    /// TCP. `done` gets the answer and its age in seconds.
    private func ask(
        _ question: DNSQuestion, _ request: DNSRequest, _ done: @escaping @Sendable (ForwardedAnswer?, UInt32) -> Void
    ) {
        let key = AnswerCache.Key(request.query, question)
        if let (answer, age) = cache.withLock({ $0.find(key, now: Self.uptimeSeconds) }) { return done(answer, age) }
        forwarder.ask(question, for: request.query, client: request.client, overTCP: request.overTCP) { [self] answer in
            if let answer { cache.withLock { $0.add(answer, key, now: Self.uptimeSeconds) } }
            done(answer, 0)
        }
    }

    private static var uptimeSeconds: Int { Int(NIODeadline.now().uptimeNanoseconds / 1_000_000_000) }

    /// Returns a header-only FORMERR response for a malformed query.
    private static func formatError(_ bytes: [UInt8]) -> [UInt8] {
        // The query's ID, the flags with the error code, and four section counts of 0.
        [bytes[0], bytes[1], responseFlag, DNSCode.formatError, 0, 0, 0, 0, 0, 0, 0, 0]
    }
}
