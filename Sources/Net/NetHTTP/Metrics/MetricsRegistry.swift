// Counters, gauges and histograms with label values, rendered as Prometheus text 0.0.4. There is no global registry. An
// update takes one short lock of its own family. It must never grow without bound: each family has a limit of series.
import NIOPosix
import Synchronization

/// All metrics of a process.
package final class MetricsRegistry: Sendable {
    private let families = Mutex<[MetricFamily]>([])
    private let collectors = Mutex<[@Sendable () -> Void]>([])

    package init() {}

    /// A counter (name ends in `_total` by convention). The same name returns the same family.
    package func counter(_ name: String, help: String, labels: [String] = []) -> MetricFamily {
        family(name, help, labels, .counter)
    }

    package func gauge(_ name: String, help: String, labels: [String] = []) -> MetricFamily {
        family(name, help, labels, .gauge)
    }

    /// `buckets` are upper bounds in ascending order; +Inf is added.
    package func histogram(_ name: String, help: String, labels: [String] = [], buckets: [Double]) -> MetricFamily {
        family(name, help, labels, .histogram(buckets))
    }

    /// Called before each rendering, to set gauges.
    package func onCollect(_ callback: @escaping @Sendable () -> Void) { collectors.withLock { $0.append(callback) } }

    private func family(_ name: String, _ help: String, _ labels: [String], _ kind: MetricFamily.Kind) -> MetricFamily {
        families.withLock { families in
            if let existing = families.first(where: { $0.name == name }) { return existing }
            let created = MetricFamily(name: name, help: help, labels: labels, kind: kind)
            families.append(created)
            return created
        }
    }

    /// The names of all families, also of those without a series.
    package var names: [String] { families.withLock { $0.map(\.name) } }

    /// The whole registry, or the families with these names, in order of name (`text/plain; version=0.0.4`).
    package func render(where isWanted: (_ name: String) -> Bool = { _ in true }) -> String {
        for collect in collectors.withLock({ $0 }) { collect() }
        var text = ""
        let wanted = families.withLock { $0 }.filter { isWanted($0.name) }
        for family in wanted.sorted(by: { $0.name < $1.name }) { family.render(into: &text) }
        return text
    }

    /// Like `render`, but on a pool thread, because rendering megabytes would delay all connections of an event loop.
    package func renderInBackground(
        where isWanted: @escaping @Sendable (_ name: String) -> Bool = { _ in true },
        then deliver: @escaping @Sendable (String) -> Void
    ) {
        NIOThreadPool.singleton.submit { _ in deliver(self.render(where: isWanted)) }
    }

    /// The content type of `render`.
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"
}

/// One metric name with all its series.
package final class MetricFamily: Sendable {
    enum Kind: Sendable { case counter, gauge, histogram([Double]) }

    /// The data for one set of label values. Counters and gauges use `value`, and histograms the other fields.
    private struct Series {
        var value = 0.0
        var sum = 0.0
        var count: UInt64 = 0
        var buckets: [UInt64] = []
    }

    /// The maximum number of series in one family; further label values are dropped.
    package static let seriesMax = 10_000

    package let name: String
    private let help: String
    private let labels: [String]
    private let kind: Kind
    private let series = Mutex<[[String]: Series]>([:])
    private let tallies = Mutex<[[String]: SeriesCounter]>([:])

    init(name: String, help: String, labels: [String], kind: Kind) {
        self.name = name
        self.help = help
        self.labels = labels
        self.kind = kind
    }

    /// Adds to a counter or gauge. `values` are the label values in the order of the labels.
    package func add(_ amount: Double = 1, _ values: [String] = []) { update(values) { $0.value += amount } }

    /// One series of a counter, for a caller that counts very often: the label values are looked up only once.
    package func tally(_ values: [String]) -> SeriesCounter {
        tallies.withLock { tallies in
            if let existing = tallies[values] { return existing }
            let created = SeriesCounter()
            if tallies.count < Self.seriesMax { tallies[values] = created }
            return created
        }
    }

    /// Moves the counts of the tallies into their series.
    private func flushTallies() {
        for (values, tally) in tallies.withLock({ $0 }) {
            let count = tally.count.exchange(0, ordering: .relaxed)
            if count > 0 { add(Double(count), values) }
        }
    }

    /// Sets a gauge, or a counter that is kept elsewhere.
    package func set(_ value: Double, _ values: [String] = []) { update(values) { $0.value = value } }

    /// Records one observation of a histogram.
    package func observe(_ value: Double, _ values: [String] = []) {
        guard case .histogram(let bounds) = kind else { return }
        update(values) { series in
            if series.buckets.isEmpty { series.buckets = [UInt64](repeating: 0, count: bounds.count) }
            series.sum += value
            series.count += 1
            if let index = bounds.firstIndex(where: { value <= $0 }) { series.buckets[index] += 1 }
        }
    }

    /// Sets a histogram that is maintained elsewhere. `buckets` has one non-cumulative count per bound of the family.
    package func set(buckets: [UInt64], sum: Double, count: UInt64, _ values: [String] = []) {
        guard case .histogram(let bounds) = kind, bounds.count == buckets.count else { return }
        update(values) { $0 = Series(sum: sum, count: count, buckets: buckets) }
    }

    /// Removes one series, or all of them.
    package func remove(_ values: [String]? = nil) {
        series.withLock { series in
            if let values { series[values] = nil } else { series = [:] }
        }
    }

    /// The value of a counter or gauge, the count of a histogram; 0 when there is none.
    package func value(_ values: [String] = []) -> Double {
        flushTallies()
        let entry = series.withLock { $0[values] }
        if case .histogram = kind { return Double(entry?.count ?? 0) }
        return entry?.value ?? 0
    }

    /// The values of a gauge by their label values.
    package var values: [[String]: Double] { series.withLock { $0.mapValues(\.value) } }

    /// The series of a histogram by their label values. The bucket counts are not cumulative.
    package var histograms: [(values: [String], series: (buckets: [UInt64], sum: Double, count: UInt64))] {
        series.withLock { $0 }.map { ($0.key, ($0.value.buckets, $0.value.sum, $0.value.count)) }
    }

    private func update(_ values: [String], _ change: (inout Series) -> Void) {
        guard values.count == labels.count else { return }
        series.withLock { series in
            if series.count >= Self.seriesMax && series[values] == nil { return }
            change(&series[values, default: Series()])
        }
    }

    func render(into text: inout String) {
        flushTallies()
        let allSeries = series.withLock { $0 }
        guard !allSeries.isEmpty else { return }
        text += "# HELP \(name) \(escaped(help, quotes: false))\n# TYPE \(name) \(typeName)\n"
        let sorted = allSeries.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        for (values, entry) in sorted {
            if case .histogram(let bounds) = kind {
                renderHistogram(bounds, values, entry, into: &text)
            } else {
                text += "\(name)\(Self.braced(labelPairs(values))) \(formatNumber(entry.value))\n"
            }
        }
    }

    private var typeName: String {
        switch kind {
        case .counter: "counter"
        case .gauge: "gauge"
        case .histogram: "histogram"
        }
    }

    private func renderHistogram(_ bounds: [Double], _ values: [String], _ entry: Series, into text: inout String) {
        let pairs = labelPairs(values)
        let bucketPrefix = "\(name)_bucket{\(pairs.map { $0 + "," }.joined())le=\""
        var total: UInt64 = 0
        for (bound, count) in zip(bounds, entry.buckets) {
            total += count
            text += bucketPrefix
            text += "\(formatNumber(bound))\"} \(total)\n"
        }
        text += "\(bucketPrefix)+Inf\"} \(entry.count)\n"
        let labels = Self.braced(pairs)
        text += "\(name)_sum\(labels) \(formatNumber(entry.sum))\n\(name)_count\(labels) \(entry.count)\n"
    }

    private func labelPairs(_ values: [String]) -> [String] {
        zip(labels, values).map { "\($0)=\"\(escaped($1, quotes: true))\"" }
    }

    private static func braced(_ pairs: [String]) -> String { pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}" }
}

/// A lock-free counter for one series. Its count is added to the series whenever the family is read.
package final class SeriesCounter: Sendable {
    fileprivate let count = Atomic<Int>(0)

    package func increment() { count.wrappingAdd(1, ordering: .relaxed) }
}

/// Formats a sample value. Whole numbers that a `Double` holds exactly are written without a fraction.
private func formatNumber(_ value: Double) -> String {
    if value == value.rounded() && abs(value) < 1e15 { return String(Int64(value)) }
    if value.isInfinite { return value > 0 ? "+Inf" : "-Inf" }
    return value.isNaN ? "NaN" : "\(value)"
}

/// Escapes backslashes and line breaks. With `quotes`, for a label value, it also escapes double quotes.
private func escaped(_ text: String, quotes: Bool) -> String {
    var result = ""
    // By scalar, because CR LF is a single `Character`.
    for character in text.unicodeScalars {
        switch character {
        case "\\": result += "\\\\"
        case "\n": result += "\\n"
        case "\"" where quotes: result += "\\\""
        default: result.unicodeScalars.append(character)
        }
    }
    return result
}
