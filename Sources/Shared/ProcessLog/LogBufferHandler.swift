// A log handler that copies log lines into the `LogBuffer`, the in-memory buffer from which `kubectl logs` reads the
// logs of Tern's components. It runs beside the handler for standard error. The metadata key `component` says which
// component wrote a line.
import API
import Logging

package struct LogBufferHandler: LogHandler {
    /// The metadata key that names the component.
    package static let component = "component"
    private let buffer: LogBuffer
    package var logLevel = Logger.Level.info
    package var metadata: Logger.Metadata = [:]
    package var metadataProvider: Logger.MetadataProvider?

    package init(_ buffer: LogBuffer, metadataProvider: Logger.MetadataProvider? = nil) {
        self.buffer = buffer
        self.metadataProvider = metadataProvider
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var merged = metadata
        for extra in [metadataProvider?.get(), event.metadata] { merged.merge(extra ?? [:]) { $1 } }
        let component = merged.removeValue(forKey: Self.component).map { "\($0)" } ?? ""
        let details = merged.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
        let time = Int64(Timestamp.nowSeconds() * 1000)
        for line in "\(event.level): \(event.message)\(details)".split(byte: "\n") {
            buffer.append(LogLine(component: component, time: time, text: String(line)))
        }
    }
}

extension Logger {
    /// Returns a logger whose lines belong to this component.
    package func forComponent(_ component: String) -> Logger {
        var logger = self
        logger[metadataKey: LogBufferHandler.component] = "\(component)"
        return logger
    }
}
