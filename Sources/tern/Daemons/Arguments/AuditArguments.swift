// The flags of `tern master` for the audit log. Names, meaning and defaults are kube-apiserver's.
import APIServer
import ArgumentParser
import Machine
import System

struct AuditArguments: ParsableArguments {
    @Option(help: "An audit policy (audit.k8s.io/v1): which requests are recorded, and how much of them.")
    var auditPolicyFile: String?
    @Option(help: "The file of the audit log; - is the standard output.")
    var auditLogPath: String?
    @Option(help: "Days after which rotated audit logs are deleted; 0: never.")
    var auditLogMaxage = 366
    @Option(help: "Maximum number of rotated audit logs to keep; 0: all.")
    var auditLogMaxbackup = 100
    @Option(help: "Maximum size in megabytes of an audit log before it is rotated.")
    var auditLogMaxsize = 100
    @Option(
        help:
            """
            blocking: responses wait until their events are written. blocking-strict: a request whose event is not \
            written fails. batch: events are written later, and dropped when the buffer is full.
            """)
    var auditLogMode = "blocking"
    @Option(help: "Batch mode: maximum number of buffered events.") var auditLogBatchBufferSize = 10_000
    @Option(help: "Batch mode: maximum number of events per write.") var auditLogBatchMaxSize = 1
    @Option(help: "Batch mode: maximum wait for a batch to fill.") var auditLogBatchMaxWait = "0s"
    @Option(help: "Batch mode: whether batches are limited by rate.") var auditLogBatchThrottleEnable = false
    @Option(help: "Batch mode: batches per second.") var auditLogBatchThrottleQps = 0.0
    @Option(help: "Batch mode: maximum burst of batches.") var auditLogBatchThrottleBurst = 0
    @Option(help: "Whether request and response bodies are removed from oversized events.")
    var auditLogTruncateEnabled = false
    @Option(help: "The size in bytes above which an event is truncated.") var auditLogTruncateMaxEventSize = 100 << 10
    @Option(help: "Maximum size of a batch in bytes.") var auditLogTruncateMaxBatchSize = 10 << 20
    @Option(help: "The format of the file; only json.") var auditLogFormat = "json"
    @Option(help: "The version of the events; only audit.k8s.io/v1.") var auditLogVersion = "audit.k8s.io/v1"
    @Option(help: "A kubeconfig that names the server to which audit events are sent.")
    var auditWebhookConfigFile: String?
    @Option(help: "As --audit-log-mode, for the webhook.") var auditWebhookMode = "batch"
    @Option(help: "Batch mode: maximum number of buffered events.") var auditWebhookBatchBufferSize = 10_000
    @Option(help: "Batch mode: maximum number of events per request.") var auditWebhookBatchMaxSize = 400
    @Option(help: "Batch mode: maximum wait for a batch to fill.") var auditWebhookBatchMaxWait = "30s"
    @Option(help: "Batch mode: whether requests are limited by rate.") var auditWebhookBatchThrottleEnable = true
    @Option(help: "Batch mode: requests per second.") var auditWebhookBatchThrottleQps = 10.0
    @Option(help: "Batch mode: maximum burst of requests.") var auditWebhookBatchThrottleBurst = 15
    @Option(help: "The pause before a failed request is sent again; each later pause is 1.5 times as long.")
    var auditWebhookInitialBackoff = "10s"
    @Option(help: "Whether request and response bodies are removed from oversized events.")
    var auditWebhookTruncateEnabled = false
    @Option(help: "The size in bytes above which an event is truncated.") var auditWebhookTruncateMaxEventSize =
        100 << 10
    @Option(help: "Approximate maximum request size in bytes.") var auditWebhookTruncateMaxBatchSize = 10 << 20
    @Option(help: "The version of the events; only audit.k8s.io/v1.") var auditWebhookVersion = "audit.k8s.io/v1"

    func validate() throws {
        if auditLogMaxsize < 1 { throw ValidationError("--audit-log-maxsize must be at least 1") }
        for (flag, value) in [("--audit-log-maxage", auditLogMaxage), ("--audit-log-maxbackup", auditLogMaxbackup)]
        where value < 0 { throw ValidationError("\(flag) must not be negative") }
        for (flag, value, supported) in [
            ("--audit-log-format", auditLogFormat, "json"), ("--audit-log-version", auditLogVersion, "audit.k8s.io/v1"),
            ("--audit-webhook-version", auditWebhookVersion, "audit.k8s.io/v1")
        ] where value != supported { throw ValidationError("\(flag) is \(supported), not \(value)") }
        _ = try (logDelivery(), webhookDelivery())
        _ = try Self.parseSeconds(auditWebhookInitialBackoff, "--audit-webhook-initial-backoff")
    }

    /// The warnings about audit settings that record nothing.
    var warnings: [String] {
        let hasBackend = auditLogPath != nil || auditWebhookConfigFile != nil
        if auditPolicyFile != nil && !hasBackend {
            return ["no audit events are recorded: --audit-policy-file needs --audit-log-path or a webhook"]
        }
        if auditPolicyFile == nil && hasBackend {
            return ["no audit events are recorded: there is no --audit-policy-file"]
        }
        return []
    }

    /// The audit settings; nil if there is no audit policy.
    func settings() throws -> AuditSettings? {
        guard let auditPolicyFile else { return nil }
        var settings: AuditSettings
        do {
            settings = AuditSettings(policy: try AuditPolicy(file: try ConfigurationFile.read(auditPolicyFile)))
        } catch { throw ValidationError("--audit-policy-file \(auditPolicyFile): \(error)") }
        settings.file = try auditLogPath.map { path in
            var file = AuditFileSettings(path: path)
            file.ageDaysMax = auditLogMaxage
            file.backupsMax = auditLogMaxbackup
            file.megabytesMax = auditLogMaxsize
            file.delivery = try logDelivery()
            return file
        }
        settings.webhook = try auditWebhookConfigFile.map { try webhook($0) }
        return settings.file == nil && settings.webhook == nil ? nil : settings
    }

    private func webhook(_ path: String) throws -> AuditWebhookSettings {
        let server: WebhookServer
        do { server = try WebhookServer(kubeconfig: path) } catch {
            throw ValidationError("--audit-webhook-config-file \(path): \(error)")
        }
        var webhook = AuditWebhookSettings(endpoint: server.endpoint, target: server.target, tls: server.tls)
        webhook.bearerToken = server.token
        webhook.backoffSeconds = try Self.parseSeconds(auditWebhookInitialBackoff, "--audit-webhook-initial-backoff")
        webhook.delivery = try webhookDelivery()
        return webhook
    }
}

// Translates the flags for batching, throttling and truncation of both audit backends.
extension AuditArguments {
    private func logDelivery() throws -> AuditDelivery {
        let delivery = try Self.delivery(
            "log", auditLogMode, buffer: auditLogBatchBufferSize, batch: auditLogBatchMaxSize,
            wait: auditLogBatchMaxWait,
            throttle: auditLogBatchThrottleEnable ? (auditLogBatchThrottleQps, auditLogBatchThrottleBurst) : nil)
        guard auditLogTruncateEnabled else { return delivery }
        return try Self.withTruncation(delivery, "log", auditLogTruncateMaxEventSize, auditLogTruncateMaxBatchSize)
    }

    private func webhookDelivery() throws -> AuditDelivery {
        let delivery = try Self.delivery(
            "webhook", auditWebhookMode, buffer: auditWebhookBatchBufferSize, batch: auditWebhookBatchMaxSize,
            wait: auditWebhookBatchMaxWait,
            throttle: auditWebhookBatchThrottleEnable
                ? (auditWebhookBatchThrottleQps, auditWebhookBatchThrottleBurst) : nil)
        guard auditWebhookTruncateEnabled else { return delivery }
        return try Self.withTruncation(
            delivery, "webhook", auditWebhookTruncateMaxEventSize, auditWebhookTruncateMaxBatchSize)
    }

    /// Adds the size limits for truncation. `backend` is "log" or "webhook", as in the names of the flags.
    private static func withTruncation(
        _ delivery: AuditDelivery, _ backend: String, _ eventBytesMax: Int, _ batchBytesMax: Int
    ) throws -> AuditDelivery {
        guard eventBytesMax > 0, batchBytesMax >= eventBytesMax else {
            throw ValidationError(
                "--audit-\(backend)-truncate-max-event-size must be positive, and -max-batch-size not smaller")
        }
        var truncating = delivery
        truncating.eventBytesMax = eventBytesMax
        truncating.batchBytesMax = batchBytesMax
        return truncating
    }

    /// The delivery settings of one backend. As in kube-apiserver, the batch flags are checked only in batch mode.
    private static func delivery(
        _ backend: String, _ mode: String, buffer: Int, batch: Int, wait: String, throttle: (qps: Double, burst: Int)?
    ) throws -> AuditDelivery {
        guard let mode = AuditDelivery.Mode(rawValue: mode) else {
            let modeNames = AuditDelivery.Mode.allCases.map(\.rawValue).joined(separator: ", ")
            throw ValidationError("--audit-\(backend)-mode is one of \(modeNames), not \(mode)")
        }
        var delivery = AuditDelivery(mode: mode, batchEventsMax: batch)
        guard mode == .batch else { return delivery }
        for (flag, value) in [("buffer-size", buffer), ("max-size", batch)] where value < 1 {
            throw ValidationError("--audit-\(backend)-batch-\(flag) must be at least 1")
        }
        delivery.bufferEventsMax = buffer
        delivery.batchWaitSeconds = try parseSeconds(wait, "--audit-\(backend)-batch-max-wait")
        if let (rate, burst) = throttle {
            guard rate > 0, burst > 0 else {
                throw ValidationError("--audit-\(backend)-batch-throttle-qps and -burst must be positive")
            }
            delivery.throttle = AuditDelivery.Throttle(batchesPerSecond: rate, burst: burst)
        }
        return delivery
    }

    private static func parseSeconds(_ text: String, _ flag: String) throws -> Double {
        guard let milliseconds = GoDuration.milliseconds(text), milliseconds >= 0 else {
            throw ValidationError("\(flag) is a time like 10s or 1m30s, not \(text)")
        }
        return Double(milliseconds) / 1000
    }
}
