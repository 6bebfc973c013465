// Reads the newest copy of the history, once or again and again. It needs no majority.
import API
import Health
import NIOCore
import Polling
import Program

struct HistoryReader {
    private enum Source {
        case each(MasterDirectory)
        case one(ClusterConnection)
    }

    private let source: Source

    init(_ target: ClusterTarget) async throws {
        source = target.hasKeys ? .each(try await MasterDirectory(target)) : .one(try await target.connect())
    }

    func newest(since: TimeLength? = nil) async throws -> HistoryAnswer {
        let responses: [JSON] = try await ask(HistoryAnswer.path + (since.map { "?since=\($0.milliseconds)ms" } ?? ""))
        let answers = responses.compactMap { HistoryAnswer($0) }
        if let newest = answers.max(by: { ($0.revision, $1.master) < ($1.revision, $0.master) }) { return newest }
        guard let refusal = responses.first else { throw CommandFailure("no master answers: see 'tern status'") }
        throw CommandFailure(refusal["message"]?.string ?? "the masters' answer is no history")
    }

    private func ask(_ path: String) async throws -> [JSON] {
        switch source {
        case .one(let connection): return [try await connection.readAsMonitor(path)]
        case .each(let directory):
            let quick = try await directory.askAll(path, within: .seconds(1)).compactMap(\.self)
            // A busy master may miss the short limit.
            if quick.contains(where: { HistoryAnswer($0) != nil }) { return quick }
            return try await directory.askAll(path, within: .seconds(5)).compactMap(\.self)
        }
    }
}

extension HistoryAnswer {
    /// nil while the master knows a leader.
    var warning: String? {
        hasLeader ? nil : "warning: \(master) knows no leader; what happens now is recorded when there is one"
    }
}

extension ClusterTarget {
    /// The newest copy of the history, or of its last part.
    package func history(since: TimeLength?) async throws -> CommandReport {
        let answer = try await HistoryReader(self).newest(since: since)
        if let warning = answer.warning { printError(warning) }
        return CommandReport(
            lines: answer.lines.isEmpty ? ["Nothing was recorded in this time."] : answer.lines, answer.tree)
    }

    /// Prints the history and then each new entry, until nobody reads the output. Only the first request must succeed.
    package func followHistory(since: TimeLength?, form: CommandReport.Form) async throws {
        func show(_ entries: [JSON]) {
            for entry in entries { Terminal.printDocument(form == .json ? entry.text : HistoryTail.row(entry)) }
        }
        let reader = try await HistoryReader(self)
        var tail = HistoryTail()
        let start: Double = since.map { Timestamp.nowSeconds() - Double($0.milliseconds) / 1000 } ?? 0
        let first: [JSON] = tail.news(in: try await reader.newest())
        if form == .text { printLine(HistoryTail.heading) }
        show(first.filter { Timestamp.parse($0["lastTime"]?.string ?? "") ?? start >= start })
        var hasWarned: Bool = false
        _ = try await Wait(seconds: Int(Int32.max), every: .seconds(2)).until {
            let warning: String?
            do {
                let answer: HistoryAnswer = try await reader.newest()
                show(tail.news(in: answer))
                warning = answer.warning
            } catch { warning = "warning: \(error)" }
            if let warning, !hasWarned { printError(warning) }
            hasWarned = warning != nil
            try Terminal.requireWrittenOutput()
            return !Terminal.hasReader
        }
    }
}
