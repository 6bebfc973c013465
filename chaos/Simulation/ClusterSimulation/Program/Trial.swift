// One run of one seed, in a child process. The child is a copy of the booted cluster, so runs share no state, and a
// crash of the code under test ends only that run.
import API
import CVirtual
import Glibc
import KVCore

struct Trial {
    var seed: UInt64
    var rounds: Int
    var mistake: Mistake?
    var setup: Setup
    /// The numbers of the steps to play; nil: all.
    var kept: Set<Int>?
    /// The number of lines that the story has besides the steps; nil: no story.
    var storyLines: Int?

    var script: Script { Script(seed: seed, rounds: rounds, kept: kept, setup: setup) }

    /// The result of a trial.
    struct Verdict {
        /// nil: every law held.
        var law: Law?
        var text = ""
        var trace = ""
        var simulated: Milliseconds = 0
        var story = ""
    }

    struct Failure: Error, CustomStringConvertible {
        var description: String

        init(_ call: String) { description = "\(call) failed: \(String(cString: strerror(errno)))" }
    }

    /// A trial whose process runs.
    struct Running {
        let trial: Trial
        fileprivate let process: pid_t
        fileprivate let output: Int32

        func finish() throws -> Verdict {
            var bytes: [UInt8] = []
            var buffer = [UInt8](repeating: 0, count: 1 << 16)
            while case let count = read(output, &buffer, buffer.count), count > 0 { bytes += buffer.prefix(count) }
            close(output)
            var status: Int32 = 0
            guard waitpid(process, &status, 0) == process else { throw Failure("waitpid") }
            guard status == 0 else {
                let said = String(decoding: bytes.prefix(2000), as: UTF8.self)
                let advice = "set SWIFT_BACKTRACE=enable=yes for a backtrace"
                return Verdict(law: .noCrash, text: "the process ended with status \(status) (\(advice)) \(said)")
            }
            let tree = try JSON.parse(bytes)
            return Verdict(
                law: Law(rawValue: tree["law"]?.string ?? ""), text: tree["text"]?.string ?? "",
                trace: tree["trace"]?.string ?? "", simulated: tree["simulated"]?.int ?? 0,
                story: tree["story"]?.string ?? "")
        }

        func abandon() {
            kill(process, SIGKILL)
            close(output)
            waitpid(process, nil, 0)
        }
    }

    func start(in world: World) throws -> Running {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw Failure("pipe") }
        let process = virtual_fork()
        guard process >= 0 else { throw Failure("fork") }
        guard process == 0 else {
            close(ends[1])
            return Running(trial: self, process: process, output: ends[0])
        }
        // The message of a crash reaches the parent in place of the verdict.
        dup2(ends[1], STDERR_FILENO)
        // A loop that never suspends would stop virtual time for ever.
        alarm(UInt32(clamping: 600 * rounds))
        say(play(in: world).text, to: ends[1])
        _exit(0)
    }

    private func play(in world: World) -> JSON {
        let began = timeline.now
        timeline.seed(seed)
        world.mistake = mistake
        world.story.isWritten = storyLines != nil
        world.play(script)
        var verdict: JSON = ["trace": .string(String(world.trace.value, radix: 16))]
        verdict["simulated"] = .int(timeline.now - began)
        let violation = world.laws.violation
        verdict["law"] = violation.map { .string($0.law.rawValue) }
        verdict["text"] = violation.map { .string($0.text) }
        guard let storyLines else { return verdict }
        let knowledge = world.masters.map(\.knowledge) + world.workers.map(\.knowledge)
        let lines =
            world.story.text(about: violation?.subject, count: storyLines)
            + ["", "At \(secondsText(timeline.now)), revision \(world.log.revision):"] + knowledge.map { "  \($0)" }
        verdict["story"] = .string(lines.joined(separator: "\n"))
        return verdict
    }
}

/// Writes a line without a buffer, which a child process would inherit. Ends when the reader has gone.
func say(_ line: String, to descriptor: Int32 = STDOUT_FILENO) {
    var rest = Array((line + "\n").utf8)[...]
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        guard count > 0 else { return }
        rest = rest.dropFirst(count)
    }
}
