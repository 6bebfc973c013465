// An in-memory buffer of this process's latest log lines, for `kubectl logs` on its components. When it is full, the
// oldest lines are dropped. Readers poll for new lines and never block writers.
import Synchronization

package struct LogLine: Hashable, Sendable {
    /// The component that wrote the line; empty for the process as a whole.
    package var component: String
    /// Milliseconds since 1970.
    package var time: Int64
    package var text: String

    package init(component: String, time: Int64, text: String) {
        self.component = component
        self.time = time
        self.text = text
    }
}

package final class LogBuffer: Sendable {
    /// The size limit of the buffer.
    package static let bytesMax = 4 << 20
    /// The memory overhead of one line.
    private static let lineOverheadBytes = 64

    private struct State {
        var lines: [LogLine] = []
        /// The array index of the oldest retained line.
        var head = 0
        /// The sequence number of the line at `head`. Every line has its own number, which is never reused.
        var firstNumber: UInt64 = 0
        var bytes = 0
    }
    private let state = Mutex(State())
    private let bytesMax: Int

    package init(bytesMax: Int = LogBuffer.bytesMax) { self.bytesMax = bytesMax }

    package func append(_ line: LogLine) {
        state.withLock { state in
            state.lines.append(line)
            state.bytes += line.text.utf8.count + Self.lineOverheadBytes
            while state.bytes > bytesMax, state.head < state.lines.count - 1 {
                state.bytes -= state.lines[state.head].text.utf8.count + Self.lineOverheadBytes
                // Frees the text now; the array element is removed later.
                state.lines[state.head].text = ""
                state.head += 1
                state.firstNumber += 1
            }
            // Remove the dropped lines only when they fill half the array, so that appending takes amortized constant
            // time.
            guard state.head > state.lines.count / 2 else { return }
            state.lines.removeFirst(state.head)
            state.head = 0
        }
    }

    /// Returns the lines of a component, and those of the process as a whole, from this sequence number on. Pass `next`
    /// to the following call to get only new lines.
    package func lines(of component: String, from number: UInt64 = 0) -> (lines: [LogLine], next: UInt64) {
        state.withLock { state in
            let next = state.firstNumber + UInt64(state.lines.count - state.head)
            guard number < next else { return ([], next) }
            let start = state.head + Int(max(number, state.firstNumber) - state.firstNumber)
            return (state.lines[start...].filter { $0.component == component || $0.component.isEmpty }, next)
        }
    }
}
