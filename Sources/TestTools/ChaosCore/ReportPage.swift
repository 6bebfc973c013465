// The report of a run as one HTML page without outside resources: verdict, faults over throughput and latency,
// findings. Shapes are SVG that stretches with the page; words are HTML, so that they stay readable on a phone.

package struct ReportPage: Sendable {
    /// The headline, the facts and the table of steps of a run that has a verdict for each fault.
    package struct Summary: Sendable {
        let headline: String
        let facts: [(name: String, value: String)]
        let headings: [String]
        /// The last cell of a row is its verdict.
        let rows: [(cells: [String], hasPassed: Bool)]
        /// For the index of a row: why it has failed, and the index in `logs` that tells more.
        package var reasons: [Int: (text: String, log: Int)] = [:]

        package init(
            headline: String, facts: [(name: String, value: String)], headings: [String],
            rows: [(cells: [String], hasPassed: Bool)]
        ) {
            (self.headline, self.facts, self.headings, self.rows) = (headline, facts, headings, rows)
        }
    }

    /// Lines of text at the end of the page, which the reader can unfold.
    package var logs: [(title: String, lines: [String], isOpen: Bool)] = []
    /// A table below that of the steps, which sets this run beside an earlier one.
    package var comparison: (title: String, headings: [String], rows: [[String]])?
    private let record: RunRecord
    private let summary: Summary?
    private static let findingsShownMax = 20
    private static let strikesShownMax = 200

    package init(_ record: RunRecord, _ summary: Summary? = nil) { (self.record, self.summary) = (record, summary) }

    package var html: String {
        let verdict = record.failed == 0 ? "good" : "bad"
        let headline = Self.escape(summary?.headline ?? "\(record.passed) passed, \(record.failed) failed")
        return """
            <!doctype html>
            <html lang="en">
            <head>
            <meta charset="utf-8">
            <meta name="viewport" content="width=device-width, initial-scale=1">
            <title>\(summary == nil ? "Chaos: " : "")\(headline)</title>
            <style>\(Self.style)</style>
            </head>
            <body>
            <main>
            <h1><span class="\(verdict)">\(headline)</span></h1>
            <p class="quiet">\(Self.escape(record.date)), \(Self.duration(record.length)), \
            \(record.strikes.count) faults. Repeat it: <code>\(Self.escape(record.command))</code></p>
            \(summary.map(Self.tables) ?? "")\(comparison.map(Self.table) ?? "")
            <h2>Faults over \(record.probes.isEmpty ? "" : "your application and ")requests to the API</h2>
            \(chart)
            <h2>Checks</h2>
            \(checks)
            <h2>Faults</h2>
            \(strikes)\(foldedLogs)
            </main>
            </body>
            </html>

            """
    }

    // MARK: chart

    private var chart: String {
        let hosts = Set(record.strikes.flatMap(\.hosts)).sorted()
        let lanes = hosts.map(lane).joined(separator: "\n")
        let all = record.requests.intervals
        let perSecond = all.map { $0.acknowledged * 1000 / record.requests.intervalMilliseconds }
        let most = max(1, perSecond.max() ?? 1)
        let median = all.map { $0.durations.percentile(0.5) / 1000 }
        let high = all.map { $0.durations.percentile(0.99) / 1000 }
        let longest = max(1, high.max() ?? 1)
        return """
            <div class="chart">
            \(lanes)\(record.probes.map(application).joined())
            <p class="label">requests per second, most \(most)</p>
            <svg viewBox="0 0 1000 100" preserveAspectRatio="none" role="img" aria-label="requests per second">
            \(bands)<path class="area" d="\(area(perSecond, of: most))"/></svg>
            <p class="label">latency by square root, most \(longest) ms: \
            <span class="median">median</span>, <span class="high">99th percentile</span></p>
            <svg viewBox="0 0 1000 100" preserveAspectRatio="none" role="img" aria-label="latency">
            \(bands)<path class="line high" d="\(line(high, of: longest, record.requests))"/>\
            <path class="line median" d="\(line(median, of: longest, record.requests))"/></svg>
            <div class="axis"><span>0</span><span>\(Self.duration(record.length / 2))</span>\
            <span>\(Self.duration(record.length))</span></div>
            </div>
            """
    }

    /// The outages of one probe, and the time of its slowest answers.
    private func application(_ probe: ProbeTrace) -> String {
        let slowest = probe.attempts.intervals.map { $0.durations.longest / 1000 }
        let longest = max(1, slowest.max() ?? 1)
        let outages = probe.outages.map { outage in
            let (left, end) = (share(outage.lowerBound), share(outage.upperBound))
            return "<rect class=\"outage\" x=\"\(left)\" y=\"0\" width=\"\(max(2, end - left))\" height=\"100\"/>"
        }
        let down = probe.outages.reduce(0) { $0 + $1.count }
        let (colour, verdict) = outages.isEmpty ? ("good", "never down") : ("bad", "down for \(seconds(down)) s")
        let curve = line(slowest, of: longest, probe.attempts)
        return """

            <p class="label"><code>\(Self.escape(probe.name))</code>: <span class="\(colour)">\(verdict)</span>; \
            <span class="median">its latency</span> by square root, most \(longest) ms</p>
            <svg viewBox="0 0 1000 100" preserveAspectRatio="none" role="img" aria-label="your application">
            \(bands)\(outages.joined())<path class="line median" d="\(curve)"/></svg>
            """
    }

    /// A row with the faults of one host.
    private func lane(_ host: String) -> String {
        let bars = record.strikes.filter { $0.hosts.contains(host) }.map { strike in
            let end = strike.ended ?? record.length
            let (left, width) = (share(strike.began), max(3, share(end) - share(strike.began)))
            let title = Self.escape("\(strike.title), \(Self.duration(strike.began))")
            let kind = strike.healed == nil ? "bar bad" : "bar"
            return
                "<i class=\"\(kind)\" style=\"left:\(Self.percent(left));width:\(Self.percent(width))\" title=\"\(title)\"></i>"
        }
        return "<div class=\"lane\"><b>\(Self.escape(host))</b><div>\(bars.joined())</div></div>"
    }

    /// Thousandths of the run's length.
    private func share(_ at: Moment) -> Int { at * 1000 / max(1, record.length) }

    private static func percent(_ thousandths: Int) -> String { "\(thousandths / 10).\(thousandths % 10)%" }

    /// The times of faults behind the curves.
    private var bands: String {
        record.strikes.map { strike in
            let (left, end) = (share(strike.began), share(strike.ended ?? record.length))
            return "<rect class=\"band\" x=\"\(left)\" y=\"0\" width=\"\(max(1, end - left))\" height=\"100\"/>"
        }.joined()
    }

    private func points(_ values: [Int], _ series: Series, _ height: (Int) -> Int) -> [String] {
        let length = max(1, record.length)
        return values.indices.map { place in
            let middle = place * series.intervalMilliseconds + series.intervalMilliseconds / 2
            return "\(min(1000, middle * 1000 / length)) \(100 - height(values[place]))"
        }
    }

    private func area(_ values: [Int], of most: Int) -> String {
        guard !values.isEmpty else { return "" }
        return "M0 100L" + points(values, record.requests) { $0 * 98 / most }.joined(separator: "L") + "L1000 100Z"
    }

    /// Broken where no request was answered.
    private func line(_ values: [Int], of most: Int, _ series: Series) -> String {
        let points = points(values, series) { Int((Double($0) / Double(most)).squareRoot() * 96) }
        var isDrawing = false
        return values.indices.map { place in
            guard series.intervals[place].durations.count > 0 else {
                isDrawing = false
                return ""
            }
            defer { isDrawing = true }
            return (isDrawing ? "L" : "M") + points[place]
        }.joined()
    }

    // MARK: tables

    private static func tables(_ summary: Summary) -> String {
        let facts = summary.facts.map { "<tr><th>\(escape($0.name))</th><td>\(escape($0.value))</td></tr>" }
        let rows = summary.rows.enumerated().map { index, row in
            let cells = row.cells.dropLast().map { "<td>\(escape($0))</td>" }.joined()
            let verdict = "<td class=\"\(row.hasPassed ? "good" : "bad")\">\(escape(row.cells.last ?? ""))</td>"
            let reason = summary.reasons[index].map { "<td><a href=\"#log-\($0.log)\">\(escape($0.text))</a></td>" }
            return "<tr>\(cells)\(verdict)\(reason ?? "")</tr>"
        }
        return """
            <h2>Cluster</h2>
            <div class="scroll"><table>\(facts.joined(separator: "\n"))</table></div>
            <h2>Steps</h2>
            <div class="scroll"><table>
            <tr>\(summary.headings.map { "<th>\(escape($0))</th>" }.joined())</tr>
            \(rows.joined(separator: "\n"))
            </table></div>
            """
    }

    private static func table(_ table: (title: String, headings: [String], rows: [[String]])) -> String {
        func row(_ cells: [String], _ tag: String) -> String {
            "<tr>\(cells.map { "<\(tag)>\(escape($0))</\(tag)>" }.joined())</tr>"
        }
        let rows = table.rows.isEmpty ? [] : [row(table.headings, "th")] + table.rows.map { row($0, "td") }
        return """

            <h2>Comparison</h2>
            <p class="quiet">\(escape(table.title)).</p>
            <div class="scroll"><table>\(rows.joined(separator: "\n"))</table></div>
            """
    }

    private var checks: String {
        let items = record.checks.map { check in
            let shown = check.findings.kept.prefix(Self.findingsShownMax).map { finding in
                let place = "\(record.strikes.blame(finding.at)) (\(Self.duration(finding.at)))"
                return "<li><b>\(Self.escape(finding.object))</b>: \(Self.escape(finding.text)). "
                    + "<span class=\"quiet\">\(Self.escape(place))</span></li>"
            }
            let more = check.findings.count - shown.count
            let rest = more > 0 ? "<li>and \(more) more</li>" : ""
            let list = shown.isEmpty ? "" : "<ul>\(shown.joined())\(rest)</ul>"
            let mark = check.hasPassed ? "<span class=\"good\">passed</span>" : "<span class=\"bad\">failed</span>"
            return "<li>\(mark) <b>\(Self.escape(check.name))</b>: \(Self.escape(check.summary))\(list)</li>"
        }
        return "<ul class=\"checks\">\(items.joined(separator: "\n"))</ul>"
    }

    private var strikes: String {
        let rows = record.strikes.suffix(Self.strikesShownMax).map { strike in
            let healed = strike.healed.map { "\(seconds($0 - (strike.ended ?? $0))) s" }
            return "<tr><td>\(Self.duration(strike.began))</td><td>\(Self.escape(strike.title))</td>"
                + "<td>\(strike.gap.map { "\($0) ms" } ?? "no write")</td>"
                + "<td>\(healed ?? "<span class=\"bad\">no</span>")</td></tr>"
        }
        let left = record.strikes.count - rows.count
        return """
            \(left > 0 ? "<p class=\"quiet\">\(left) earlier faults are left out.</p>" : "")
            <div class="scroll"><table>
            <tr><th>at</th><th>fault</th><th>longest pause in writes</th><th>whole again after</th></tr>
            \(rows.joined(separator: "\n"))
            </table></div>
            """
    }

    private var foldedLogs: String {
        logs.enumerated().map { index, log in
            "<details\(log.isOpen ? " open" : "")><summary>\(Self.escape(log.title))</summary>"
                + "<pre id=\"log-\(index)\">\(Self.escape(log.lines.joined(separator: "\n")))</pre></details>"
        }.joined(separator: "\n")
    }

    // MARK: text

    /// `1:02:03`, or `2:03`.
    static func duration(_ milliseconds: Int) -> String {
        let all = milliseconds / 1000
        func two(_ value: Int) -> String { value < 10 ? "0\(value)" : "\(value)" }
        return all < 3600
            ? "\(all / 60):\(two(all % 60))" : "\(all / 3600):\(two(all / 60 % 60)):\(two(all % 60))"
    }

    /// It goes by scalars, because a `Character` can join `<` with its neighbour, and a browser does not.
    static func escape(_ text: String) -> String {
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": escaped += "&amp;"
            case "<": escaped += "&lt;"
            case ">": escaped += "&gt;"
            case "\"": escaped += "&quot;"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }

    private static let style = """
        :root { --ink: #1d2329; --quiet: #5b6670; --ground: #fff; --line: #dde2e6; --good: #1a7340; --bad: #b3261e;
          --area: #b9d3ea; --median: #1f6fb2; --high: #b65c00; --band: #f3e3cf; color-scheme: light dark; }
        @media (prefers-color-scheme: dark) { :root { --ink: #e6eaee; --quiet: #9aa6b1; --ground: #14181c;
          --line: #313a42; --good: #6cc890; --bad: #ff8a80; --area: #2c4a63; --median: #7dbcf0; --high: #f0a860;
          --band: #3a2f20; } }
        * { box-sizing: border-box; }
        body { margin: 0; background: var(--ground); color: var(--ink); font: 16px/1.5 system-ui, sans-serif; }
        main { max-width: 68rem; margin: 0 auto; padding: 1.5rem 1rem 4rem; }
        h1 { font-size: 1.6rem; margin: 0 0 .25rem; } h2 { font-size: 1.1rem; margin: 2rem 0 .5rem; }
        pre { font-size: .8rem; white-space: pre-wrap; overflow-wrap: anywhere; scroll-margin-top: 2rem; }
        a { color: inherit; }
        code { font-size: .875rem; overflow-wrap: anywhere; }
        .quiet, .label, .axis { color: var(--quiet); font-size: .875rem; }
        .good { color: var(--good); } .bad { color: var(--bad); } .median { color: var(--median); }
        .high { color: var(--high); }
        .label { margin: .75rem 0 .25rem; }
        svg { display: block; width: 100%; height: 8rem; border-bottom: 1px solid var(--line); }
        .area { fill: var(--area); } .band { fill: var(--band); } .outage { fill: var(--bad); }
        .line { fill: none; stroke: currentColor; stroke-width: 1.5; vector-effect: non-scaling-stroke; }
        .axis { display: flex; justify-content: space-between; }
        .lane { display: flex; align-items: center; font-size: .875rem; height: 1.4rem; }
        .lane b { width: 4.5rem; flex: none; font-weight: 500; }
        .lane div { position: relative; flex: 1; height: .8rem; background: var(--line); border-radius: 2px; }
        .bar { position: absolute; top: 0; bottom: 0; background: var(--high); border-radius: 2px; }
        .bar.bad { background: var(--bad); }
        .chart svg, .axis { margin-left: 4.5rem; width: calc(100% - 4.5rem); }
        .label { margin-left: 4.5rem; }
        .checks { list-style: none; padding: 0; } .checks > li { margin: .5rem 0; overflow-wrap: anywhere; }
        .scroll { overflow-x: auto; } table { border-collapse: collapse; font-size: .875rem; }
        th, td { text-align: left; padding: .3rem .8rem .3rem 0; border-bottom: 1px solid var(--line);
          vertical-align: top; }
        """
}
