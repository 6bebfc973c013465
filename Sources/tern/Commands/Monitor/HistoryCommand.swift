// `tern history`: what has happened to the cluster. Like `tern status`, it asks each master directly, so it needs no
// majority. It shows the newest copy.
import API
import ArgumentParser
import Health

struct HistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Show what has happened in the last 30 days. Run it on a master, or for the development cluster.",
        discussion: """
            It lists elections, lost and returned machines, evictions, moves of the shared address, repairs, restores, \
            upgrades and findings, oldest first.
            """)
    /// A busy master may miss the time limit of one call.
    private static let attemptsMax: Int = 3

    @Option(help: "Show only the last part: 12h, 30m, or seconds. [default: 30 days]")
    var since: DurationArgument?
    @Option(name: [.short, .customLong("output")], help: "text or json.")
    var output = StatusCommand.Format.text

    func validate() throws {
        if let since, since.milliseconds < 0 { throw ValidationError("--since must not be negative") }
    }

    func run() async throws {
        let answer: HistoryAnswer = try await newestAnswer()
        if !answer.hasLeader {
            printError("warning: \(answer.master) knows no leader; what happens now is recorded when there is one")
        }
        switch output {
        case .json: printLine(String(decoding: answer.tree.serialized(), as: UTF8.self))
        case .text:
            let lines: [String] = answer.lines
            printLine(lines.isEmpty ? "Nothing was recorded in this time." : lines.joined(separator: "\n"))
        }
    }

    private func newestAnswer() async throws -> HistoryAnswer {
        let (clients, masters) = try await MasterClients.current(needsOwnMaster: false)
        let target: String = HistoryAnswer.path + (since.map { "?since=\($0.milliseconds)ms" } ?? "")
        var responses: [JSON] = []
        for _ in 0..<Self.attemptsMax {
            responses = await withTaskGroup(of: JSON?.self) { group in
                for host in masters { group.addTask { await clients.call("GET", host, target) } }
                var responses: [JSON] = []
                for await response in group { if let response { responses.append(response) } }
                return responses
            }
            let answers: [HistoryAnswer] = responses.compactMap { HistoryAnswer($0) }
            if let newest = answers.max(by: { ($0.revision, $1.master) < ($1.revision, $0.master) }) { return newest }
        }
        guard let refusal = responses.first else { throw CommandFailure("no master answers: see 'tern status'") }
        throw CommandFailure(
            refusal["message"]?.string ?? "the masters that answer run a build without a history: see 'tern upgrade'")
    }
}
