// The flag `--log-level`, and the logger of a service.
import ArgumentParser
import Logging
import Objects
import ProcessLog

struct LogArguments: ParsableArguments {
    @Option(help: "The log level: trace, debug, info, notice, warning, error or critical.")
    var logLevel = "info"

    /// A logger at the chosen level. `buffer`, if given, also keeps the most recent lines in memory.
    func logger(_ label: String, buffer: LogBuffer? = nil) throws -> Logger {
        guard let level = Logger.Level(rawValue: logLevel) else {
            throw ValidationError("no such log level: \(logLevel)")
        }
        // Log lines that are written for a request contain its ID.
        let auditIDProvider = Logger.MetadataProvider {
            RequestScope.auditID.map { ["audit-id": "\($0.prefix(64))"] } ?? [:]
        }
        var logger = Logger(label: label) { label -> any LogHandler in
            let output = StreamLogHandler.standardError(label: label, metadataProvider: auditIDProvider)
            guard let buffer else { return output }
            return MultiplexLogHandler([output, LogBufferHandler(buffer, metadataProvider: auditIDProvider)])
        }
        logger.logLevel = level
        return logger
    }
}
