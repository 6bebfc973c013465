// Tells which output a program has written since a moment. Its lines need no times of their own, because the index notes
// the size of its log as it grows.
import ChaosCore
import Synchronization

final class OutputIndex: Sendable {
    /// Beyond this many sizes, later moments share the last one.
    private static let marksMax: Int = 50_000
    private static let firstLines: Int = 15
    private static let lastLines: Int = 10
    let process: UserProcess
    private let marks: Mutex<[(at: Moment, bytes: Int)]> = Mutex([])

    init(_ process: UserProcess) { self.process = process }

    /// Runs until its task is cancelled.
    func run(_ clock: TestClock) async throws {
        while true {
            let mark = (bytes: process.outputBytes, at: clock.now)
            marks.withLock { marks in
                if marks.last?.bytes != mark.bytes, marks.count < Self.marksMax { marks.append((mark.at, mark.bytes)) }
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// The first lines since that moment, and the last ones, which tell how a program has ended.
    func excerpt(since moment: Moment) -> [String] {
        let offset: Int = marks.withLock { marks in marks.last { $0.at <= moment }?.bytes ?? 0 }
        let lines = process.output(from: offset)
        guard lines.count > Self.firstLines + Self.lastLines else { return lines }
        return Array(lines.prefix(Self.firstLines)) + ["..."] + Array(process.output.suffix(Self.lastLines))
    }
}
