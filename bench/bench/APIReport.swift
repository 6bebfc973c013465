// The figures of `bench api`: a table of medians, the ratios to kube-apiserver, the rows of all runs in a file, and a
// chart of the servers' CPU time.
import Glibc
import System

/// One row, measured once. A figure that is not known is NaN.
struct APIMeasurement {
    var run: Int
    var system: String
    var row: String
    var figures: [Double]
    var peer: PeerVersions = PeerVersions()

    /// The order of `figures`.
    enum Column: String, CaseIterable {
        case perSecond = "per_second", cpu = "cpu_us", p50 = "p50_ms", p99 = "p99_ms", bytes = "answer_bytes"
        case memory = "all_mib", largest = "largest_mib", other = "other_cores", own = "load_cores"
        case switches = "context_switches", clientCPU = "client_cpu_ms"
    }

    subscript(column: Column) -> Double { figures[Column.allCases.prefix { $0 != column }.count] }
}

extension APIMeasurement {
    /// Without requests, the CPU time and the context switches are those of one second.
    init(run: Int, system: String, row: String, _ round: Round, _ used: Usage, switches: Int, _ pids: [pid_t]) {
        let count = Double(round.answered)
        let memory = pids.map { Double(Proc.memory($0, "VmRSS")) / 1_048_576 }
        let known = pids.isEmpty ? Double.nan : 1
        let divisor: Double = count > 0 ? count : used.seconds
        let cpu = used.servers / divisor * 1e6
        let (p50, p99) = (round.samples.percentile(0.5) ?? .nan, round.samples.percentile(0.99) ?? .nan)
        let figures: [Double] = [
            count / round.lastedSeconds, cpu * known, p50, p99, Double(round.bytes) / count,
            memory.reduce(0, +) * known, memory.max() ?? .nan, used.otherCores, used.own / used.seconds,
            Double(switches) / divisor * known, .nan
        ]
        self.init(run: run, system: system, row: row, figures: figures)
    }

    /// The medians of several syncs of `GoClient`.
    init(run: Int, system: String, row: String, syncs: [Usage], _ pids: [pid_t]) {
        func median(_ figure: (Usage) -> Double) -> Double { syncs.map(figure).median ?? .nan }
        let memory: [Double] = pids.map { Double(Proc.memory($0, "VmRSS")) / 1_048_576 }
        let figures: [Column: Double] = [
            .perSecond: 1 / median(\.seconds), .cpu: median(\.servers) * 1e6, .p50: median(\.seconds) * 1000,
            .p99: (syncs.map(\.seconds).max() ?? .nan) * 1000, .memory: memory.reduce(0, +),
            .largest: memory.max() ?? .nan, .other: median(\.otherCores), .own: median { $0.own / $0.seconds },
            .clientCPU: median(\.own) * 1000
        ]
        self.init(run: run, system: system, row: row, figures: Column.allCases.map { figures[$0] ?? .nan })
    }
}

struct APIReport {
    private typealias Column = APIMeasurement.Column
    private static let head: String =
        (["run", "system", "row"] + Column.allCases.map(\.rawValue) + ["kube_apiserver", "etcd"]).joined(
            separator: "\t")
    private static let colors = ["#d62728", "#1f77b4", "#2ca02c", "#ff7f0e", "#9467bd", "#7f7f7f"]
    var measurements: [APIMeasurement] = []

    private var systems: [String] { measurements.map(\.system).unique }
    private var rows: [String] { measurements.map(\.row).unique }
    private var peer: PeerVersions? { measurements.first { $0.system == PeerVersions.system }?.peer }

    private func values(_ row: String, _ system: String, _ column: Column) -> [Double] {
        measurements.filter { $0.row == row && $0.system == system }.map { $0[column] }.filter(\.isFinite)
    }

    /// Prints the table; writes rows and chart unless `folder` is empty.
    func finish(in folder: String) throws {
        guard !measurements.isEmpty else { return }
        say((tableLines + watcherLines + ratioLines).joined(separator: "\n"))
        guard !folder.isEmpty else { return }
        let lines: [String] = measurements.map { one in
            let figures: [String] = one.figures.map { Report.number($0, 3) }
            let names: [String] = ["\(one.run)", one.system, one.row]
            return (names + figures + [one.peer.server, one.peer.etcd]).joined(separator: "\t")
        }
        try Files.makeDirectory(folder, mode: 0o755)
        try Files.writeInPlace(Array(Report.text(Self.head, lines).utf8), to: "\(folder)/api.tsv")
        try Files.writeInPlace(Array(chart.utf8), to: "\(folder)/api.svg")
        say("\nwritten to \(folder)")
    }

    private var tableLines: [String] {
        let widths = [-19, -max(8, (systems.map(\.count).max() ?? 0) + 2), 10, 27, 9, 9, 10, 8, 9, 7, 6, 10, 15]
        func line(_ cells: [String]) -> String { Report.row(Array(zip(cells, widths))) }
        let head = line([
            "row", "system", "per second", "CPU us (spread)", "p50 ms", "p99 ms", "bytes", "MiB", "largest", "other",
            "load", "switches", "client CPU ms"
        ])
        var lines = ["", head, String(repeating: "-", count: head.count)]
        for row in rows {
            for system in systems where !values(row, system, .perSecond).isEmpty {
                var cells = zip(Column.allCases, [1, 0, 2, 2, 0, 0, 0, 2, 2, 1, 0]).map {
                    Report.number(values(row, system, $0).median, $1)
                }
                let cpu = values(row, system, .cpu)
                if cpu.count > 1 { cells[1] += " (\(Report.number(cpu.min(), 0))-\(Report.number(cpu.max(), 0)))" }
                lines.append(line([row, system] + cells))
            }
        }
        return lines
    }

    /// The median of the differences within each run.
    private var watcherLines: [String] {
        let parts = systems.compactMap { system in
            let (with, without) = (APIRow.podWriteWatched.rawValue, APIRow.podWrite.rawValue)
            let extra = zip(values(with, system, .cpu), values(without, system, .cpu)).map { $0 - $1 }
            return extra.median.map { "\(system) \(Report.number($0, 0))" }
        }
        let title = "CPU us that a pod write costs more with watchers of other nodes: "
        return parts.isEmpty ? [] : ["", title + parts.joined(separator: ", ")]
    }

    /// The peer's medians divided by those of each other system.
    private var ratioLines: [String] {
        guard let peer else { return [] }
        func line(_ cells: [String]) -> String { Report.row(Array(zip(cells, [-19, 12, 8, 10, 12]))) }
        let compared: [String] = rows.filter { peer.listObjection == nil || APIRow(rawValue: $0)?.isList != true }
        var lines: [String] = ["", "The peer is \(peer)."]
        if let objection = peer.listObjection, compared != rows { lines.append("No ratios for lists: \(objection).") }
        for system in systems where system != PeerVersions.system && !compared.isEmpty {
            lines += ["", "Kubernetes : \(system); above 1, \(system) needs less"]
            lines.append(line(["row", "server CPU", "p50", "switches", "client CPU"]))
            lines += compared.map { row in
                line([row] + [Column.cpu, .p50, .switches, .clientCPU].map { ratio(row, system, $0) })
            }
        }
        return lines
    }

    private func ratio(_ row: String, _ system: String, _ column: Column) -> String {
        let theirs: Double = values(row, PeerVersions.system, column).median ?? .nan
        return Report.number(theirs / (values(row, system, column).median ?? .nan), 2)
    }

    /// The lines below the chart.
    private var captions: [String] {
        guard let peer, peer != PeerVersions() else { return [] }
        return ["\(peer)"] + (peer.listObjection.map { ["Lists are not comparable: \($0)."] } ?? [])
    }

    /// A bar for each row and system: the median, on a logarithmic axis.
    private var chart: String {
        let rows = rows.filter { $0 != APIRow.idle.rawValue }
        let (left, top, bar) = (140.0, 56.0, 12.0)
        let step = bar * Double(systems.count) + 10
        let bottom = top + step * Double(rows.count)
        let all = rows.flatMap { row in systems.flatMap { values(row, $0, .cpu) } }
        let x = Axis(all.flatMap { [$0 / 2000, $0 / 1000] }, isLog: true, from: left, to: Plot.width - 60)
        let title = "CPU time of all server processes for one request; medians"
        var parts = [Plot.text(left, 22, title, anchor: "start", weight: "bold")]
        for tick in x.ticks {
            parts.append(Plot.stroke(x.place(tick), top - 4, x.place(tick), bottom, "#dddddd"))
            parts.append(Plot.text(x.place(tick), bottom + 16, Axis.label(tick), anchor: "middle"))
        }
        parts.append(Plot.text((left + Plot.width - 60) / 2, bottom + 34, "ms", anchor: "middle"))
        for (number, caption) in captions.enumerated() {
            parts.append(Plot.text(8, bottom + 52 + 16 * Double(number), caption, anchor: "start"))
        }
        let height: Int = Int(bottom) + 44 + 16 * captions.count
        for (number, row) in rows.enumerated() {
            parts.append(Plot.text(left - 8, top + step * (Double(number) + 0.5) - 1, row, anchor: "end"))
        }
        for (place, system) in systems.enumerated() {
            let (color, key) = (Self.colors[place % Self.colors.count], left + 140 * Double(place))
            parts += [box(key, 32, 12, color), Plot.text(key + 18, 42, system, anchor: "start")]
            for (number, row) in rows.enumerated() {
                guard let cpu = values(row, system, .cpu).median else { continue }
                let (end, y) = (x.place(cpu / 1000), top + step * Double(number) + bar * Double(place))
                parts.append(box(left, y, end - left, color))
                parts.append(Plot.text(end + 4, y + 10, Axis.label(cpu / 1000), anchor: "start"))
            }
        }
        return """
            <svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 \(Int(Plot.width)) \(height)" \
            font-family="sans-serif" font-size="12">
            <rect width="100%" height="100%" fill="white"/>
            \(parts.joined(separator: "\n"))
            </svg>

            """
    }

    private func box(_ x: Double, _ y: Double, _ width: Double, _ color: String) -> String {
        let place = #"x="\#(Axis.round(x))" y="\#(Axis.round(y))""#
        return #"<rect \#(place) width="\#(Axis.round(width))" height="11" fill="\#(color)"/>"#
    }
}

extension APIReport {
    /// The rows stored in a folder; a missing file has none.
    init(rowsIn folder: String) throws {
        let end: Int = 3 + Column.allCases.count
        measurements = try Report.rows("\(folder)/api.tsv", Self.head).map { row in
            APIMeasurement(
                run: try row.integer(0), system: try row.text(1), row: try row.text(2),
                figures: try Column.allCases.indices.map { try row.number(3 + $0) },
                peer: PeerVersions(server: try row.text(end), etcd: try row.text(end + 1)))
        }
    }
}
