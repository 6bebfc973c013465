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
        case before(write: Int, APICall)
        case after(write: Int)
    }

    /// A watch whose client is further behind than this many chunks is ended, as a server does.
    private static let backlogMax: Int = 4096
    /// A watch that the server ends sooner than this was refused, although its status was 200.
    private static let watchMillisecondsMin: Int = 100
    let upstream: Upstream
    let traffic: Traffic
    let rival: Rival
    /// Each replica has a listener of its own, which tells their requests apart.
    let replica: Int
    /// The request or its reply waits for this, so that a fault can begin exactly there.
    let reach: @Sendable (Progress) async -> Void

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        Task {
            var call = APICall(request)
            call.read { Self.object(in: request.body) }
            let arrival = traffic.with { $0.log.arrive(call, from: replica, at: traffic.clock.now) }
            var outcome = Outcome.unknown
            traffic.with { $0.waits.begin(at: traffic.clock.now) }
            defer { traffic.with { $0.waits.end(at: traffic.clock.now) } }
            do {
                let status = try await serve(arrival, request, response)
                outcome = status == 429 || status >= 500 ? .refused : .acknowledged
            } catch {
                if call.isWork { traffic.note("\(call): no master answers") }
                response.reset()
            }
            traffic.clock.requests.withLock { [outcome] in
                $0.add(outcome, began: arrival.at, ended: traffic.clock.now)
            }
        }
    }

    private func serve(
        _ arrival: WriteLog.Arrival, _ request: HTTPRequest, _ response: HTTPResponseWriter
    ) async throws -> Int {
        let call = arrival.call
        if call.isWork { await reach(.before(write: traffic.with { $0.log.changes } + 1, call)) }
        switch traffic.with({ $0.interference.treat(call) }) {
        case .pass: break
        case .changeObjectFirst: traffic.note(await rival.change(call))
        case .refuse(let refusal):
            response.refuse(refusal)
            return record(arrival, status: refusal.code)
        case .fail(let isRepetition):
            traffic.with { $0.log.replicas.noteFailedWrite(of: arrival.caller, isRepetition: isRepetition) }
            response.refuse(Status.internalError("tern test: this write fails"))
            return record(arrival, status: 500)
        case .throttle:
            response.send(
                status: 429, headers: [("content-type", "text/plain; charset=utf-8"), ("retry-after", "1")],
                body: ByteBuffer(string: "Too many requests, please try again later.\n"))
            return record(arrival, status: 429)
        }
        if call.isWrite { return try await write(arrival, request, response) }
        guard call.verb == .watch, request.upgradeProtocol == nil else {
            return record(arrival, status: try await upstream.relay(dated(request, call), response))
        }
        let stream = try await upstream.open(request, response)
        if stream.status == 200, traffic.with({ $0.interference.hasExpired { request.query($0) } }) {
            // As in kube-apiserver, the status is 200, and the only event is the error.
            response.write(try WatchFrames.expiry(stream.watchEncoding))
            response.end()
            stream.body.cancel()
            traffic.with { $0.log.noteIdle("\(call): 410, its version has expired", at: traffic.clock.now) }
            return record(arrival, status: 410)
        }
        let watch = Traffic.Watch(
            response: response, encoding: stream.watchEncoding, call: call, caller: arrival.caller,
            hasTimeout: request.query("timeoutSeconds").flatMap { Int($0) } ?? 0 > 0)
        Task { await follow(watch, stream, arrival) }
        return record(arrival, status: stream.status)
    }

    @discardableResult
    private func record(_ arrival: WriteLog.Arrival, status: Int) -> Int {
        _ = traffic.with { $0.log.record(arrival, status: status, at: traffic.clock.now) }
        return status
    }

    /// Only a list with `resourceVersion=0` may go back in time; Kubernetes answers no other with an older state.
    private func dated(_ request: HTTPRequest, _ call: APICall) -> HTTPRequest {
        guard call.name == nil, request.query("resourceVersion") == "0" else { return request }
        var old = request
        old.target = traffic.with { state in
            state.log.acceptsOldLists = true
            return state.interference.target(ofOldList: request.target)
        }
        if old.target != request.target { traffic.note("the list of \(call.object) shows the past") }
        return old
    }

    private func write(
        _ arrival: WriteLog.Arrival, _ request: HTTPRequest, _ response: HTTPResponseWriter
    ) async throws -> Int {
        // The reply to an eviction does not say which pod has gone.
        let pod: JSON? = arrival.call.isEviction ? try await rival.find(arrival.call) : .none
        // The user or a chart may have made the workload, so the log cannot know it from earlier replies.
        var workload: JSON? = ReplacementLog.concerns(arrival.call) ? try await rival.find(arrival.call) : .none
        let answer = try await send(arrival.call, request)
        if let stored = workload, answer.body.readableBytesView.starts(with: SchemaTable.protobufMagic) {
            // The two encodings differ in their empty fields.
            workload = try SchemaTable.standard.decodeProtobuf(try SchemaTable.standard.encodeProtobuf(stored))
        }
        if let workload { traffic.with { $0.log.learn(workload: workload, of: arrival.call) } }
        let evicted: JSON? = answer.status < 300 ? pod : .none
        let (object, now) = (evicted ?? Self.object(in: answer.body), traffic.clock.now)
        let number: Int? = traffic.with { state in
            guard state.log.record(arrival, status: answer.status, object: object, at: now) else { return nil }
            state.interference.noteChange()
            if let last = state.strikes.last, last.gap == nil {
                state.strikes[state.strikes.count - 1].gap = max(0, now - last.began)
            }
            return state.log.changes
        }
        if let number {
            await reach(.after(write: number))
            if traffic.with({ $0.interference.losesReply(to: arrival.call, object: object) }) {
                traffic.note("the reply to write \(number) is lost")
                response.reset()
                return answer.status
            }
        }
        response.send(status: answer.status, headers: Upstream.passed(answer.headers), body: answer.body)
        return answer.status
    }

    /// After the restart of a finished operator, the rival reads the object before and after each write. A reply does
    /// not tell what its write has changed.
    private func send(_ call: APICall, _ request: HTTPRequest) async throws -> HTTPClientResponse {
        let outgoing = try upstream.outgoing(request)
        guard call.isWork, traffic.with({ $0.log.restart.isFinished }) else {
            return try await upstream.http.send(outgoing)
        }
        let before: JSON? = call.name == nil ? .none : try await rival.find(call)
        let answer = try await upstream.http.send(outgoing)
        guard (200..<300).contains(answer.status) else { return answer }
        let after: JSON? = call.name == nil ? Self.object(in: answer.body) : try await rival.find(call)
        traffic.with { $0.log.restart.record(call, before: before, after: after) }
        return answer
    }

    /// A reply in another form, such as YAML, shows no revision, so its write counts as a change.
    private static func object(in body: ByteBuffer) -> JSON {
        let bytes = Array(body.readableBytesView)
        do {
            return bytes.starts(with: SchemaTable.protobufMagic)
                ? try SchemaTable.standard.decodeProtobuf(bytes) : try JSON.parse(bytes)
        } catch { return [:] }
    }

    private func follow(_ watch: Traffic.Watch, _ stream: HTTPClientStream, _ arrival: WriteLog.Arrival) async {
        let (response, id) = (watch.response, ObjectIdentifier(watch.response))
        defer { traffic.with { $0.endWatch(id, at: traffic.clock.now) } }
        do {
            guard stream.status == 200 else { return try await response.finish(with: stream) }
            let opened = traffic.clock.now
            traffic.with { state in
                state.watches[id] = watch
                state.log.replicas.watch(watch.call, by: watch.caller)
            }
            for try await (due, events) in delayed(watch.call, stream) {
                if due > .now { try await Task.sleep(until: due) }
                while traffic.with({ $0.interference.has(.rewind) }) { try await Task.sleep(for: .milliseconds(100)) }
                let (current, faults) = traffic.with { ($0.watches[id], $0.interference) }
                guard let current else { return }
                if faults.has(.outage) { break }
                if !faults.has(.expire), !current.isSilent { response.write(events) }
                await response.waitUntilWritable()
            }
            if !response.isFinished, traffic.clock.now - opened < Self.watchMillisecondsMin {
                record(arrival, status: 410)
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
