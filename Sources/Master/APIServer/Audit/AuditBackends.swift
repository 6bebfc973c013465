// The two backends of the audit log: a file, written on its own thread, and a webhook. Each reports for every event
// whether it was stored or lost.
import API
import Dispatch
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Synchronization

/// Counts lost events. It logs only the start and the end of a run of losses.
final class AuditReporter: Sendable {
    private let errors: MetricFamily
    private let failingPlugins = Mutex<Set<String>>([])
    private let logger: Logger

    init(_ metrics: MetricsRegistry, _ logger: Logger) {
        errors = metrics.counter(
            "apiserver_audit_error_total",
            help: "Audit events that were dropped (buffered), not written (log) or not sent (webhook).",
            labels: ["plugin"])
        self.logger = logger
    }

    /// `plugin` is kube-apiserver's name for the backend: `log`, `webhook` or `buffered`.
    func reportLoss(_ count: Int, _ plugin: String, _ reason: String) {
        errors.add(Double(count), [plugin])
        guard failingPlugins.withLock({ $0.insert(plugin).inserted }) else { return }
        logger.error("audit events are lost", metadata: ["plugin": "\(plugin)", "error": "\(reason)"])
    }

    func reportSuccess(_ plugin: String) {
        guard failingPlugins.withLock({ $0.remove(plugin) != nil }) else { return }
        logger.notice("audit events are stored again", metadata: ["plugin": "\(plugin)"])
    }
}

final class AuditFileBackend: Sendable {
    private let file: Mutex<AuditFile>
    /// The file has a dedicated thread, because requests wait for its writes.
    private let thread = DispatchQueue(label: "audit")
    private let delivery: AuditDelivery
    private let reporter: AuditReporter

    init(_ settings: AuditFileSettings, _ reporter: AuditReporter) {
        file = Mutex(AuditFile(settings))
        delivery = settings.delivery
        self.reporter = reporter
    }

    /// Creates the sender that queues events and passes them to this backend, one batch at a time.
    func makeSender(_ eventLoop: any EventLoop) -> AuditSender {
        AuditSender(delivery, deliveriesMax: 1, eventLoop: eventLoop) { [thread] batch, finished in
            thread.async {
                for entry in batch {
                    // An entry without a record only keeps a waiting request's position in the queue.
                    let isStored = entry.record.map { self.write($0) } ?? true
                    entry.done?(isStored)
                }
                finished()
            }
        }
    }

    /// Appends one event to the file, and returns whether it was stored.
    private func write(_ record: AuditRecord) -> Bool {
        guard let text = record.text(bytesMax: delivery.eventBytesMax ?? .max) else {
            reporter.reportLoss(1, "log", "the event is too long")
            return false
        }
        do throws(AuditFile.Failure) {
            try file.withLock { (file) throws(AuditFile.Failure) in try file.write(AuditRecord.line(text)) }
            reporter.reportSuccess("log")
            return true
        } catch {
            reporter.reportLoss(1, "log", "\(error)")
            return false
        }
    }
}

final class AuditWebhookBackend: Sendable {
    /// How long a stopping master waits for the webhook.
    private static let shutdownTimeout = TimeAmount.seconds(5)

    private let webhook: AuditWebhook
    private let delivery: AuditDelivery
    private let reporter: AuditReporter

    init(_ settings: AuditWebhookSettings, _ group: any EventLoopGroup, _ reporter: AuditReporter) {
        webhook = AuditWebhook(settings, group: group)
        delivery = settings.delivery
        self.reporter = reporter
    }

    func makeSender(_ eventLoop: any EventLoop) -> AuditSender {
        AuditSender(
            delivery, deliveriesMax: AuditWebhook.requestsMax, shutdownTimeout: Self.shutdownTimeout,
            eventLoop: eventLoop
        ) { batch, finished in
            Task {
                let isStored = await self.send(batch)
                for entry in batch { entry.done?(isStored) }
                finished()
            }
        }
    }

    /// Posts a batch, and returns whether all its events were stored.
    private func send(_ batch: [AuditEntry]) async -> Bool {
        let records = batch.compactMap(\.record)
        let texts = records.compactMap { $0.text(bytesMax: delivery.eventBytesMax ?? .max) }
        if texts.count < records.count {
            reporter.reportLoss(records.count - texts.count, "webhook", "an event is too long")
        }
        if texts.isEmpty { return records.isEmpty }
        if let problem = await webhook.post(texts) {
            reporter.reportLoss(texts.count, "webhook", problem)
            return false
        }
        reporter.reportSuccess("webhook")
        return texts.count == records.count
    }
}
