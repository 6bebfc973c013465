// Resolves one DNS query: from the cluster's zone, from the cache, or from upstream servers. Everything runs on one
// event loop, except the arrival of upstream responses.
import NIOCore
import NetDNS
import Synchronization

/// A query, with its client and the way to reply.
struct DNSRequest: Sendable {
    var query: DNSQuery
    /// The client's address, for sharing the slots for forwarded queries fairly.
    var client: String
    var overTCP: Bool
    var reply: @Sendable ([UInt8]) -> Void

    var bytesMax: Int { overTCP ? 65535 : query.udpBytesMax }

    func answer(_ response: DNSResponse) { reply(response.encoded(for: query, bytesMax: bytesMax)) }

    func refuse(_ code: UInt8) { answer(DNSResponse(code: code, isAuthoritative: false)) }
}

final class DNSResolver: Sendable {
    /// How long a query waits for the zone's initial sync. It is shorter than the 5 s after which clients retry.
    static let waitMax = TimeAmount.seconds(3)
    /// How long a stopping server waits for pending answers.
    static let finishMax = TimeAmount.seconds(1)

    private let zone: SharedZone
    private let forwarder: DNSForwarder
    private let loop: any EventLoop
    private let cache = Mutex(AnswerCache())
    /// The number of unanswered questions.
    private let open = Atomic(0)

    init(zone: SharedZone, forwarder: DNSForwarder, loop: any EventLoop) {
        self.zone = zone
        self.forwarder = forwarder
        self.loop = loop
    }

    /// Resolves a query and calls `reply` once with the answer, now or later. Packets that are not queries get no
    /// reply.
    func resolve(_ bytes: [UInt8], client: String, overTCP: Bool, _ reply: @escaping @Sendable ([UInt8]) -> Void) {
        let query: DNSQuery
        do {
            query = try DNSQuery(decoding: bytes)
        } catch {
            if bytes.count >= 12, bytes[2] & 0x80 == 0 { reply(Self.formatError(bytes)) }
            return
        }
        guard !query.isResponse else { return }
        open.add(1, ordering: .relaxed)
        let request = DNSRequest(query: query, client: client, overTCP: overTCP) { [self] answer in
            reply(answer)
            open.subtract(1, ordering: .relaxed)
        }
        if query.opcode != 0 {
            request.refuse(DNSCode.notImplemented)
        } else if query.ednsVersion > 0 {
            request.refuse(DNSCode.badVersion)
        } else if query.question.class != 1 {
            request.refuse(DNSCode.refused)
        } else {
            resolve(request)
        }
    }

    /// Empties the cache.
    func forget() { cache.withLock { $0 = AnswerCache() } }

    /// Waits until all queries are answered, for at most `finishMax`.
    func finish() async {
        let deadline = NIODeadline.now() + Self.finishMax
        while open.load(ordering: .relaxed) > 0, NIODeadline.now() < deadline {
            do { try await Task.sleep(for: .milliseconds(5)) } catch { return }
        }
    }

    private func resolve(_ request: DNSRequest) {
        switch zone.answer(request.query.question) {
        case .answer(let response): request.answer(response)
        case .alias(let aliases, let target): follow(aliases, to: target, request)
        case .notInZone: forward(request)
        case nil:
            let giveUp = zone.wait { [self] isComplete in
                if isComplete { resolve(request) } else { request.refuse(DNSCode.serverFailure) }
            }
            loop.scheduleTask(in: Self.waitMax) { giveUp() }
        }
    }

    private func forward(_ request: DNSRequest) {
        ask(request.query.question, request) { answer, age in
            guard let answer else { return request.refuse(DNSCode.serverFailure) }
            request.reply(answer.encoded(for: request.query, age: age, bytesMax: request.bytesMax))
        }
    }

    /// Resolves the target of an ExternalName Service upstream. Most clients expect the addresses in the same response
    /// as the CNAME, and do not send a second query.
    private func follow(_ aliases: [DNSRecord], to target: DNSName, _ request: DNSRequest) {
        let question = DNSQuestion(name: target, type: request.query.question.type)
        ask(question, request) { answer, age in
            guard let answer else { return request.refuse(DNSCode.serverFailure) }
            let found = answer.answers.map { record in
                var record = record
                record.secondsToLive -= min(age, record.secondsToLive)
                return record
            }
            request.answer(DNSResponse(code: answer.code, answers: aliases + found))
        }
    }

    /// Resolves a question from the cache or from upstream. After a truncated answer the client itself retries over
    /// TCP.
    private func ask(
        _ question: DNSQuestion, _ request: DNSRequest, _ done: @escaping @Sendable (ForwardedAnswer?, UInt32) -> Void
    ) {
        let key = AnswerCache.Key(request.query, question)
        if let (answer, age) = cache.withLock({ $0.find(key, now: Self.seconds) }) { return done(answer, age) }
        forwarder.ask(question, for: request.query, client: request.client, overTCP: request.overTCP) { [self] answer in
            if let answer { cache.withLock { $0.add(answer, key, now: Self.seconds) } }
            done(answer, 0)
        }
    }

    private static var seconds: Int { Int(NIODeadline.now().uptimeNanoseconds / 1_000_000_000) }

    /// Returns a header-only FORMERR response for a malformed query.
    private static func formatError(_ bytes: [UInt8]) -> [UInt8] {
        [bytes[0], bytes[1], 0x80, DNSCode.formatError, 0, 0, 0, 0, 0, 0, 0, 0]
    }
}
