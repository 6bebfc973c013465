// Sends finished spans to an OpenTelemetry collector (OTLP over HTTP). Work that is traced never waits for it: `record`
// appends to a queue with a limit, and a full queue drops new spans and counts them. Failed sends are retried with
// exponential backoff.
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Synchronization

/// A setting of tracing that cannot be used.
package struct TracingError: Error, Sendable, CustomStringConvertible {
    package var description: String
}

package struct TracerSettings: Sendable {
    static let defaultPath = "/v1/traces"

    let endpoint: HTTPEndpoint
    let target: String
    /// The share of requests without a context of their own that are traced, from 0 to 1.
    package let share: Double
    /// The capacity of the queue of unsent spans.
    package var spansMax = 8192

    /// `url` is the collector's. If it has no path, `/v1/traces` is used.
    package init(url: String, share: Double) throws(TracingError) {
        guard url.hasPrefix("http://") || url.hasPrefix("https://"), let (endpoint, path) = HTTPEndpoint.parse(url: url)
        else { throw TracingError(description: "a collector's URL is http://HOST:4318 or https://..., not \(url)") }
        guard (0...1).contains(share) else {
            throw TracingError(description: "the share of traced requests is between 0 and 1, not \(share)")
        }
        self.endpoint = endpoint
        target = path == "/" ? Self.defaultPath : path
        self.share = share
    }
}

package final class Tracer: Sendable {
    private static let batchMax = 512
    private static let sendInterval = Duration.seconds(1)
    private static let backoffMax = Duration.seconds(30)
    private static let responseTimeout = TimeAmount.seconds(10)
    /// The response timeout during shutdown.
    private static let shutdownTimeout = TimeAmount.seconds(1)

    private struct Queue {
        var spans: [Span] = []
        var sent = 0
        var dropped = 0
        /// The status of the last response, if it was a permanent rejection.
        var rejectionStatus: Int?
    }

    private let settings: TracerSettings
    /// The attributes that identify this process in every report (OTLP's `Resource`).
    private let resource: [(name: String, value: SpanValue)]
    private let http: HTTPClient
    private let logger: Logger
    private let queue = Mutex(Queue())
    private let sender = Mutex<Task<Void, Never>?>(nil)

    /// `service` and `instance` name the sender in the collector: `tern-master`, `m1`.
    package init(
        _ settings: TracerSettings, service: String, instance: String, group: any EventLoopGroup, logger: Logger
    ) throws(PKIError) {
        self.settings = settings
        self.logger = logger
        resource = [("service.name", .text(service)), ("service.instance.id", .text(instance))]
        let tls = settings.endpoint.isSecure ? try ClientTLS(trustRootsPEM: nil) : nil
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        sender.withLock { $0 = Task { [weak self] in await Self.run { self } } }
    }

    deinit { sender.withLock { $0?.cancel() } }

    /// The numbers of spans that the collector accepted, and of spans that were dropped.
    package var counts: (sent: Int, dropped: Int) { queue.withLock { ($0.sent, $0.dropped) } }

    /// Adds these counts to the metrics.
    package func count(in metrics: MetricsRegistry) {
        let spans = metrics.counter(
            "tern_trace_spans_total", help: "Finished spans by what became of them.", labels: ["outcome"])
        metrics.onCollect { [weak self] in
            guard let counts = self?.counts else { return }
            spans.set(Double(counts.sent), ["sent"])
            spans.set(Double(counts.dropped), ["dropped"])
        }
    }

    /// Creates the context of a new span: in the trace of `caller` if there is one, and otherwise in a new trace.
    package func newContext(after caller: TraceContext?) -> TraceContext {
        let span = UInt64.random(in: 1...UInt64.max)
        if let caller { return TraceContext(trace: caller.trace, span: span, isSampled: caller.isSampled) }
        let high = UInt64.random(in: 1...UInt64.max), low = UInt64.random(in: 1...UInt64.max)
        guard let trace = TraceID(high: high, low: low) else { preconditionFailure("\(high) is zero") }
        return TraceContext(trace: trace, span: span, isSampled: isSampled(trace))
    }

    /// Every process makes the same sampling decision for a trace. The last 56 bits of a trace ID are random, also when
    /// it is a uid.
    private func isSampled(_ trace: TraceID) -> Bool {
        let randomBits = trace.low & 0x00ff_ffff_ffff_ffff
        let fraction = Double(randomBits) / 0x1p56
        return fraction < settings.share
    }

    /// The context of the span that created the pod. All later spans about the pod are its descendants.
    /// `annotation` is the pod's `traceparent` annotation. Without one, the trace is derived from the UID and sampled
    /// here.
    package func context(ofPod uid: String, annotation: String?) -> TraceContext? {
        var context = TraceContext(uid: uid, annotation: annotation)
        if let trace = context?.trace, annotation == nil { context?.isSampled = isSampled(trace) }
        return context
    }

    /// Queues a finished span, unless its trace is not sampled. Drops it if the queue is full.
    package func record(_ span: Span) {
        guard span.context.isSampled else { return }
        queue.withLock { queue in
            if queue.spans.count < settings.spansMax { queue.spans.append(span) } else { queue.dropped += 1 }
        }
    }

    /// Makes one last attempt to send the queued spans, and shuts down.
    package func stop() async {
        // Waits for the background sender first, because two concurrent batches would contain the same spans.
        let senderTask = sender.withLock { $0 }
        senderTask?.cancel()
        await senderTask?.value
        _ = await sendBatch(within: Self.shutdownTimeout)
        await http.shutdown()
    }

    /// The loop of the background sender. `tracer` returns a weak reference, so the loop does not keep it alive.
    private static func run(_ tracer: () -> Tracer?) async {
        var pause = Self.sendInterval
        while !Task.isCancelled {
            do { try await Task.sleep(for: pause) } catch { return }
            guard let tracer = tracer() else { return }
            var isReachable = true
            while isReachable, tracer.queue.withLock({ !$0.spans.isEmpty }) { isReachable = await tracer.sendBatch() }
            if isReachable {
                pause = Self.sendInterval
            } else {
                if pause == Self.sendInterval {
                    tracer.logger.warning("cannot send spans to the trace collector; retrying")
                }
                pause = min(pause * 2, Self.backoffMax)
            }
        }
    }

    /// Sends one batch. Returns false, and keeps the spans, if the attempt should be repeated. Spans that the collector
    /// rejects permanently are dropped.
    private func sendBatch(within time: TimeAmount = responseTimeout) async -> Bool {
        let batch = queue.withLock { Array($0.spans.prefix(Self.batchMax)) }
        if batch.isEmpty { return true }
        let request = HTTPClientRequest(
            method: "POST", endpoint: settings.endpoint, target: settings.target,
            headers: [("content-type", "application/x-protobuf")],
            body: ByteBuffer(bytes: Span.report(batch, from: resource)), timeout: time)
        let status: Int
        do { status = try await http.send(request).status } catch {
            logger.debug("sending spans failed", metadata: ["error": "\(error)"])
            return false
        }
        // OTLP: only these answers ask for another attempt.
        if [429, 502, 503, 504].contains(status) { return false }
        let isAccepted = (200..<300).contains(status)
        let shouldLog = queue.withLock { queue in
            defer { queue.rejectionStatus = isAccepted ? nil : status }
            return !isAccepted && queue.rejectionStatus != status
        }
        if shouldLog { logger.warning("the trace collector rejected spans", metadata: ["status": "\(status)"]) }
        queue.withLock { queue in
            queue.spans.removeFirst(min(batch.count, queue.spans.count))
            if isAccepted { queue.sent += batch.count } else { queue.dropped += batch.count }
        }
        return true
    }
}
