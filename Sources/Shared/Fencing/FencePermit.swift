// A permit says how long a worker's fenced pods may run, and which of them must never run again.
import API

package struct FencePermit: Sendable, Hashable {
    /// Nanoseconds since the machine's boot.
    package var end: Int64 = 0
    package var fenced: Set<String> = []

    package init() {}

    /// Any other text than that of `text` permits nothing.
    package init(text: String) {
        let words: [String] = text.split(byte: "\n").map(String.init)
        end = words.first.flatMap { Int64($0) } ?? 0
        fenced = Set(words.dropFirst())
    }

    package var text: String { (["\(end)"] + fenced.sorted()).joined(separator: "\n") }

    package func allows(_ uid: String, now: Int64) -> Bool { now < end && !fenced.contains(uid) }

    /// Whether the permit is so recent that a pod's storage cannot have lost its other replicas to a partition yet.
    package func isFresh(at now: Int64) -> Bool { now + FenceTerms.permit - FenceTerms.pause < end }
}
