// A log handler that copies log lines into the `LogBook`, the in-memory buffer from which `kubectl logs` reads the logs
// of Tern's components. It runs beside the handler for standard error. The metadata key `component` says which
// component wrote a line.
import API
import Logging

package struct LogBookHandler: LogHandler {
    package static let component = "component"
    private let book: LogBook
    package var logLevel = Logger.Level.info
    package var metadata: Logger.Metadata = [:]
    package var metadataProvider: Logger.MetadataProvider?

    package init(_ book: LogBook, metadataProvider: Logger.MetadataProvider? = nil) {
        self.book = book
        self.metadataProvider = metadataProvider
    }

    package subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    package func log(event: LogEvent) {
        var all = metadata
        for more in [metadataProvider?.get(), event.metadata] { all.merge(more ?? [:]) { $1 } }
        let component = all.removeValue(forKey: Self.component).map { "\($0)" } ?? ""
        let details = all.sorted { $0.key < $1.key }.map { " \($0.key)=\($0.value)" }.joined()
        let time = Int64(Timestamp.nowSeconds() * 1000)
        for line in "\(event.level): \(event.message)\(details)".split(separator: "\n") {
            book.append(LogLine(component: component, time: time, text: String(line)))
        }
    }
}

extension Logger {
    /// Returns a logger whose lines belong to this component.
    package func part(_ component: String) -> Logger {
        var logger = self
        logger[metadataKey: LogBookHandler.component] = "\(component)"
        return logger
    }
}
