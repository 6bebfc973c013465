// Sessions of Debian's etcdctl, command by command: the recorded transcripts hold for tern and, where the machine has
// one, for a real etcd. `UPDATE=1` records tern's answers; a transcript that differs from etcd's answers fails all the
// same.
import Glibc
import TestSupport
import Testing

/// A text of commands, each followed by its output.
struct Transcript {
    var steps: [(command: String, output: String)] = []
    let path: String

    init(_ name: String) throws {
        path = #filePath.split(separator: "/").dropLast().reduce("") { "\($0)/\($1)" } + "/Transcripts/\(name).txt"
        guard let file = fopen(path, "r") else { throw TranscriptError.missing(path) }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        while case let byte = fgetc(file), byte != EOF { bytes.append(UInt8(truncatingIfNeeded: byte)) }
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("$ ") {
                steps.append((String(line.dropFirst(2)), ""))
            } else if !steps.isEmpty {
                steps[steps.count - 1].output += line + "\n"
            }
        }
        // The last line break of the file belongs to the last line.
        if !steps.isEmpty { steps[steps.count - 1].output.removeLast() }
    }

    func write() {
        guard let file = fopen(path, "w") else { return }
        for step in steps { fputs("$ \(step.command)\n\(step.output)", file) }
        fclose(file)
    }

    /// Replaces values that differ from run to run by names.
    static func plain(_ output: String) -> String {
        let lines = output.split(separator: "\n", omittingEmptySubsequences: false).filter {
            !$0.hasPrefix(#"{"level":"#)
        }
        var text = lines.joined(separator: "\n")
        text = text.replacing(#/"(cluster_id|member_id|ID|raft_term)":[0-9]+/#) { match in "\"\(match.output.1)\":0" }
        text = text.replacing(#/"(ClusterID|MemberID|RaftTerm)" : [0-9]+/#) { match in "\"\(match.output.1)\" : 0" }
        // IDs are padded to 16 places, without leading zeros.
        text = text.replacing(#/ *\b[0-9a-f]{12,16}\b/#) { _ in " <id>" }
        text = text.replacing(#/127\.0\.0\.1:[0-9]{2,5}/#) { _ in "127.0.0.1:PORT" }
        text = text.replacing(#/took = .*/#) { _ in "took" }
        text = text.replacing(#/ETCD_INITIAL_CLUSTER=.*/#) { _ in "ETCD_INITIAL_CLUSTER" }
        // etcd keeps the keys of a lease in a hash map: any order is right.
        text = text.replacing(#/attached keys\(\[([^\]]*)\]\)/#) { match in
            "attached keys([\(match.output.1.split(separator: " ").sorted().joined(separator: " "))])"
        }
        return text
    }

    func run(_ endpoint: String, stretch: Double) -> [(command: String, output: String)] {
        let environment = ["ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": endpoint, "ENDPOINT": endpoint]
        return steps.map { step in
            let command = Transcript.stretched(step.command, stretch)
            return (step.command, Transcript.plain(Shell.run(command, environment: environment)))
        }
    }

    /// The command with longer times in it.
    static func stretched(_ command: String, _ factor: Double) -> String {
        command.replacing(#/(timeout|sleep) ([0-9.]+)/#) { match in
            "\(match.output.1) \((Double(match.output.2) ?? 1) * factor)"
        }
    }

    /// The answers must equal the transcript. Commands have times in them, and a machine may be slow: after a
    /// difference the whole session is repeated with longer times. A transcript without a step fails.
    func compare(_ ask: (_ stretch: Double) async throws -> [(command: String, output: String)]) async rethrows {
        var answers: [(command: String, output: String)] = []
        for stretch in [1.0, 4, 15] {
            answers = try await ask(stretch)
            if !answers.isEmpty, answers.map(\.output) == steps.map(\.output) { return }
        }
        #expect(!steps.isEmpty && answers.count == steps.count, "\(path)")
        for (step, answer) in zip(steps, answers) { #expect(answer.output == step.output, "$ \(step.command)") }
    }
}

enum TranscriptError: Error { case missing(String) }

@Suite(.serialized, .enabled(if: Shell.has("etcdctl"), "needs etcdctl")) struct TranscriptTests {
    static let shared = ["keys", "watches", "leases", "cluster", "users"]

    @Test(arguments: shared + ["own"]) func `etcdctl gets the recorded answers`(_ name: String) async throws {
        var transcript = try Transcript(name)
        if getenv("UPDATE") != nil {
            transcript.steps = try await answers(transcript, stretch: 1)
            return transcript.write()
        }
        try await transcript.compare { stretch in try await answers(transcript, stretch: stretch) }
    }

    private func answers(
        _ transcript: Transcript, stretch: Double
    ) async throws -> [(command: String, output: String)] {
        // `own` shows a master's port, which has no users.
        let face = transcript.path.hasSuffix("/own.txt") ? try await Face() : try await Face.withUsers()
        let answers = transcript.run(face.endpoint, stretch: stretch)
        try await face.end()
        return answers
    }

    @Test(.enabled(if: Shell.has("etcd"), "needs etcd"), arguments: shared)
    func `etcd answers the same`(_ name: String) async throws {
        let transcript = try Transcript(name)
        try await transcript.compare { stretch in
            let etcd = try RealEtcd()
            defer { etcd.end() }
            return transcript.run(etcd.endpoint, stretch: stretch)
        }
    }
}
