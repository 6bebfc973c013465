// The API as the tested user sees it: this proxy records the writes, and obeys `Interference`. The faults live here and
// not in the masters, so that no installed cluster has them (decision 0065).
import API
import ChaosCore
import NIOCore
import NetHTTP
import Synchronization

struct FaultProxy: HTTPService {
    /// Where the tested user stands among its writes, which count from 1.
    enum Progress: Sendable {
        case before(write: Int)
        case after(write: Int)
    }

    /// A watch whose client is further behind than this many chunks is ended, as a server does.
    private static let backlogMax: Int = 4096
    let upstream: Upstream
    let traffic: Traffic
    let rival: Rival
    /// The request or its reply waits for this, so that a fault can begin exactly there.
    let reach: @Sendable (Progress) async -> Void

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        Task {
            let (began, call) = (traffic.clock.now, APICall(request))
            var outcome = Outcome.unknown
            do {
                let status = try await serve(call, request, response)
                outcome = status == 429 || status >= 500 ? .refused : .acknowledged
            } catch {
                if call.isWork { traffic.note("\(call): \(error)") }
                response.reset()
            }
            traffic.clock.requests.withLock { [outcome] in $0.add(outcome, began: began, ended: traffic.clock.now) }
        }
    }

    private func serve(_ call: APICall, _ request: HTTPRequest, _ response: HTTPResponseWriter) async throws -> Int {
        traffic.with { $0.log.countRequest(at: traffic.clock.now) }
        if call.isWork { await reach(.before(write: traffic.with { $0.log.changes } + 1)) }
        let (treatment, missing) = traffic.with { ($0.interference.treat(call), $0.log.missingLease) }
        switch treatment {
        case .pass: break
        case .changeObjectFirst: traffic.note(await rival.change(call))
        case .refuse(let refusal):
            if call.isWork { traffic.note("\(call): \(refusal.code)") }
            response.refuse(refusal)
            return refusal.code
        }
        if call.isWrite { return try await write(call, request, response, missing: missing) }
        guard call.verb == .watch, request.upgradeProtocol == nil else {
            return try await upstream.relay(request, response)
        }
        let stream = try await upstream.open(request, response)
        Task { await watch(call, stream, response) }
        return stream.status
    }

    private func write(
        _ call: APICall, _ request: HTTPRequest, _ response: HTTPResponseWriter, missing: WriteLog.Lease?
    ) async throws -> Int {
        let answer = try await upstream.http.send(try upstream.outgoing(request))
        let (object, now) = (Self.object(in: answer.body), traffic.clock.now)
        let number: Int? = traffic.with { state in
            guard state.log.record(call, status: answer.status, object: object, missing: missing, at: now) else {
                return nil
            }
            if let last = state.strikes.last, last.gap == nil {
                state.strikes[state.strikes.count - 1].gap = max(0, now - last.began)
            }
            return state.log.changes
        }
        if let number {
            await reach(.after(write: number))
            if traffic.with({ $0.interference.losesReply(to: call, object: object) }) {
                traffic.note("the reply to write \(number) is lost")
                response.reset()
                return answer.status
            }
        }
        response.send(status: answer.status, headers: Upstream.passed(answer.headers), body: answer.body)
        return answer.status
    }

    /// A reply in another form, such as YAML, shows no revision, so its write counts as a change.
    private static func object(in body: ByteBuffer) -> JSON {
        let bytes = Array(body.readableBytesView)
        do {
            return bytes.starts(with: SchemaTable.protobufMagic)
                ? try SchemaTable.standard.decodeProtobuf(bytes) : try JSON.parse(bytes)
        } catch { return [:] }
    }

    private func watch(_ call: APICall, _ stream: HTTPClientStream, _ response: HTTPResponseWriter) async {
        let id = ObjectIdentifier(response)
        defer { traffic.with { $0.watches[id] = nil } }
        do {
            guard stream.status == 200 else { return try await response.finish(with: stream) }
            traffic.with { $0.watches[id] = Traffic.Watch(response: response, encoding: stream.watchEncoding) }
            for try await (due, events) in delayed(call, stream) {
                if due > .now { try await Task.sleep(until: due) }
                let (isOpen, faults) = traffic.with { ($0.watches[id] != nil, $0.interference) }
                guard isOpen else { return }
                if faults.has(.outage) { break }
                if !faults.has(.expire) { response.write(events) }
                await response.waitUntilWritable()
            }
            response.end()
        } catch { response.reset() }
    }

    /// Reads ahead, so that the lags of successive events do not add up.
    private func delayed(
        _ call: APICall, _ stream: HTTPClientStream
    ) -> AsyncThrowingStream<(ContinuousClock.Instant, ByteBuffer), any Error> {
        AsyncThrowingStream(bufferingPolicy: .bufferingOldest(Self.backlogMax)) { queue in
            Task {
                var frames = WatchFrames(stream.watchEncoding)
                do {
                    for try await chunk in stream.body {
                        guard let events = frames.take(chunk) else { continue }
                        let lag: Int = traffic.with { $0.interference.lag(of: call) }
                        guard case .enqueued = queue.yield((.now + .milliseconds(lag), events)) else { break }
                    }
                    queue.finish()
                } catch { queue.finish(throwing: error) }
            }
        }
    }
}

extension APICall {
    init(_ request: HTTPRequest) { self.init(method: request.method, path: request.path) { request.query($0) } }
}

extension HTTPClientStream {
    var watchEncoding: WatchFrames.Encoding { header("content-type")?.contains("protobuf") == true ? .protobuf : .json }
}

extension HTTPResponseWriter {
    func refuse(_ refusal: StatusError) {
        let retry = refusal.status["details", "retryAfterSeconds"]?.int.map { [("retry-after", "\($0)")] } ?? []
        send(
            status: refusal.code, headers: [("content-type", "application/json")] + retry,
            body: ByteBuffer(bytes: refusal.status.serialized()))
    }

    /// Sends the body of a refused watch.
    func finish(with stream: HTTPClientStream) async throws {
        write(try await stream.body.collect(bytesMax: 1 << 20))
        end()
    }
}
