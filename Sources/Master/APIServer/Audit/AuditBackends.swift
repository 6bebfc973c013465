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
    private let failing = Mutex<Set<String>>([])
    private let logger: Logger

    init(_ metrics: MetricsRegistry, _ logger: Logger) {
        errors = metrics.counter(
            "apiserver_audit_error_total",
            help: "Audit events that were dropped (buffered), not written (log) or not sent (webhook).",
            labels: ["plugin"])
        self.logger = logger
    }

    func lost(_ count: Int, _ plugin: String, _ why: String) {
        errors.add(Double(count), [plugin])
        guard failing.withLock({ $0.insert(plugin).inserted }) else { return }
        logger.error("audit events are lost", metadata: ["plugin": "\(plugin)", "error": "\(why)"])
    }

    func works(_ plugin: String) {
        guard failing.withLock({ $0.remove(plugin) != nil }) else { return }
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

    func sender(_ eventLoop: any EventLoop) -> AuditSender {
        AuditSender(delivery, deliveriesMax: 1, eventLoop: eventLoop) { [thread] batch, finished in
            thread.async {
                for entry in batch {
                    let isStored = entry.record.map { self.write($0) } ?? true
                    entry.done?(isStored)
                }
                finished()
            }
        }
    }

    private func write(_ record: AuditRecord) -> Bool {
        guard let text = record.text(bytesMax: delivery.eventBytesMax ?? .max) else {
            reporter.lost(1, "log", "the event is too long")
            return false
        }
        do throws(AuditFile.Failure) {
            try file.withLock { (file) throws(AuditFile.Failure) in try file.write(AuditRecord.line(text)) }
            reporter.works("log")
            return true
        } catch {
            reporter.lost(1, "log", "\(error)")
            return false
        }
    }
}

final class AuditWebhookBackend: Sendable {
    /// How long a stopping master waits for the webhook.
    private static let farewellTime = TimeAmount.seconds(5)

    private let webhook: AuditWebhook
    private let delivery: AuditDelivery
    private let reporter: AuditReporter

    init(_ settings: AuditWebhookSettings, _ group: any EventLoopGroup, _ reporter: AuditReporter) {
        webhook = AuditWebhook(settings, group: group)
        delivery = settings.delivery
        self.reporter = reporter
    }

    func sender(_ eventLoop: any EventLoop) -> AuditSender {
        AuditSender(
            delivery, deliveriesMax: AuditWebhook.requestsMax, farewellTime: Self.farewellTime, eventLoop: eventLoop
        ) { batch, finished in
            Task {
                let isStored = await self.send(batch)
                for entry in batch { entry.done?(isStored) }
                finished()
            }
        }
    }

    private func send(_ batch: [AuditEntry]) async -> Bool {
        let records = batch.compactMap(\.record)
        let texts = records.compactMap { $0.text(bytesMax: delivery.eventBytesMax ?? .max) }
        if texts.count < records.count { reporter.lost(records.count - texts.count, "webhook", "an event is too long") }
        if texts.isEmpty { return records.isEmpty }
        if let problem = await webhook.post(texts) {
            reporter.lost(texts.count, "webhook", problem)
            return false
        }
        reporter.works("webhook")
        return texts.count == records.count
    }
}
