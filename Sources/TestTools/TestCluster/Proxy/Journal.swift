// The story of one round, line by line: the tested user's writes with their content, and what happened between them.
// It serves the report and the choice of faults; no verdict reads it, because a long round loses its middle. No I/O.
import API
import ChaosCore

package struct Journal: Sendable {
    struct Write: Sendable {
        let number: Int
        let call: APICall
        /// The object's name as `FieldReader` gives it.
        let name: String
        let isCreation: Bool
        var fields: FieldValues
        /// See `FieldReader.masked`.
        var masked: FieldValues = [:]
        /// The paths that differ from those of the last write to this object.
        var changed: [String] = []

        var resource: String { call.resource.groupResource }
        var hasOwner: Bool { fields["metadata.ownerReferences.uid"] != nil }
        /// Writes of two rounds with the same step correspond to each other.
        var step: String { "\(call.verb.rawValue) \(resource) \(name) \(call.subresource ?? "")" }
    }

    /// A request that has changed nothing.
    struct Attempt: Sendable {
        let call: APICall
        /// The status; nil if the request has succeeded.
        let refusal: Int?
    }

    struct Line: Sendable {
        let at: Moment
        let text: String
        var write: Write?
        var attempt: Attempt?
        var repeats: Int = 1
    }

    /// So many lines are kept from the beginning, and so many from the end.
    private static let headLinesMax: Int = 1500
    private static let tailLinesMax: Int = 500
    private static let fieldsMax: Int = 300
    private static let valueBytesMax: Int = 200
    private var head: [Line] = []
    private var tail: [Line] = []
    private var omitted: Int = 0
    /// So many of the last lines are requests that changed nothing.
    private var idleLines: Int = 0

    var lines: [Line] {
        head + (omitted > 0 ? [Line(at: tail[0].at, text: "(\(omitted) lines are left out)")] : []) + tail
    }

    var writes: [Write] { lines.compactMap(\.write) }

    /// The kind of each write, from the first on: its verb, resource and changed fields, and those of the next write,
    /// because a fault falls between the two.
    package var kinds: [WriteKind] {
        let writes: [Write] = head.compactMap(\.write)
        let actions: [String] = writes.map {
            "\($0.call.verb) \($0.resource) \($0.call.subresource ?? "") \($0.changed)"
        }
        return writes.indices.map { (index: Int) -> WriteKind in
            let (write, finalizers) = (writes[index], "metadata.finalizers")
            let releases: Bool = write.changed.contains(finalizers) && write.fields[finalizers] == nil
            let next: String = index + 1 < actions.count ? actions[index + 1] : ""
            return WriteKind("\(actions[index]) \(next)", removes: write.call.verb == .delete || releases)
        }
    }

    mutating func add(_ write: Write, at now: Moment) {
        var write = write
        (write.fields, write.masked) = (Self.bounded(write.fields), Self.bounded(write.masked))
        if write.call.verb != .delete {
            let uid: [String] = write.fields["metadata.uid"] ?? []
            let earlier = (tail.isEmpty ? head : tail).last { !uid.isEmpty && $0.write?.fields["metadata.uid"] == uid }
            let before: FieldValues = earlier?.write?.fields ?? [:]
            // The reply also shows what others have changed since. The status is seldom written along with the rest.
            let plain = Set(before.keys).union(write.fields.keys).filter { before[$0] != write.fields[$0] }
            let hidden = Set(write.masked.filter { earlier?.write?.masked[$0] != $1 }.keys)
            let isStatus = write.call.subresource == "status"
            let own = [plain, hidden].map { paths in paths.filter { $0.hasPrefix("status.") == isStatus } }
            write.changed = (own + (isStatus ? [] : [plain, hidden])).first { !$0.isEmpty }?.sorted() ?? []
        }
        append(Line(at: now, text: "write \(write.number): \(write.call)", write: write))
    }

    private static func bounded(_ fields: FieldValues) -> FieldValues {
        let kept = fields.sorted { $0.key < $1.key }.prefix(fieldsMax)
        return FieldValues(uniqueKeysWithValues: kept.map { ($0.key, shortened($0.value)) })
    }

    private static func shortened(_ values: [String]) -> [String] {
        let bytes = values.reduce(0) { $0 + $1.utf8.count }
        return bytes <= valueBytesMax
            ? values : ["\(bytes) bytes with the hash \(UInt32(truncatingIfNeeded: values.hashValue))"]
    }

    mutating func noteIdle(_ attempt: Attempt, at now: Moment) {
        let answer: String = attempt.refusal.map { "\($0)" } ?? "no change"
        noteIdle(Line(at: now, text: "\(attempt.call): \(answer)", attempt: attempt))
    }

    /// Requests without an effect often take turns, and would push the writes out of sight.
    mutating func noteIdle(_ line: Line) {
        if repeats(line.text, amongLast: min(idleLines, 20)) { return }
        let before = idleLines
        append(line)
        idleLines = before + 1
    }

    mutating func note(_ text: String, at now: Moment) {
        if !repeats(text, amongLast: 1) { append(Line(at: now, text: text)) }
    }

    /// Counts one more repetition of a recent line, if one has this text.
    private mutating func repeats(_ text: String, amongLast count: Int) -> Bool {
        guard let index = (tail.isEmpty ? head : tail).suffix(count).firstIndex(where: { $0.text == text }) else {
            return false
        }
        if tail.isEmpty { head[index].repeats += 1 } else { tail[index].repeats += 1 }
        return true
    }

    private mutating func append(_ line: Line) {
        idleLines = 0
        if head.count < Self.headLinesMax { return head.append(line) }
        tail.append(line)
        guard tail.count > Self.tailLinesMax else { return }
        tail.removeFirst()
        omitted += 1
    }
}
