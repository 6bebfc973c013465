// Sets the writes of a round beside those of a round without faults, as `diff` does with lines. No I/O.
import ChaosCore

/// Each line has a mark, the write's number without faults, the time, and what happened:
///
///        3   1.2 s  write 3: create secrets default/server: data.password
///            1.2 s  FAULT crash@3 begins
///     -  4          create secrets default/client
///     +      2.9 s  write 4: delete secrets default/server
package struct WriteComparison: Sendable {
    static let legend: String =
        "+ only here, - only without faults, ~ with other values; then the number without faults"
    private static let fieldsShownMax: Int = 4
    private static let excerptLinesMax: Int = 50
    private var rows: [(text: String, isUsual: Bool)] = []
    /// The writes that are extra, missing or different, in their order. A write that has only moved is none of these.
    private(set) var differences: [FailureCause] = []
    /// For each step, how many more writes this round has than the round without faults.
    private var surplus: [String: Int] = [:]

    /// Without `calm`, it lists the round alone. Fields on which the calm rounds disagree are not compared.
    package init(_ journal: Journal, calm: [Journal], began: Moment) {
        let usual = calm.first?.writes ?? []
        var random: Set<[String]> = []
        for other in calm.dropFirst().map(\.writes) {
            for (index, partner) in Self.partners(of: other, in: usual) {
                random.formUnion(Self.paths(other[index], usual[partner]).map { [other[index].resource, $0] })
            }
        }
        let partners = Self.partners(of: journal.writes, in: usual)
        for write in journal.writes { surplus[write.step, default: 0] += 1 }
        for write in usual { surplus[write.step, default: 0] -= 1 }
        var (index, next, lastWrite) = (0, 0, began)
        for line in journal.lines {
            let text =
                line.text + (line.write.map(Self.content) ?? "") + (line.repeats > 1 ? " (\(line.repeats) times)" : "")
            let time = "\(seconds(line.at - began)) s"
            guard let write = line.write else {
                add(" ", nil, time, text, isUsual: false)
                continue
            }
            defer { (index, lastWrite) = (index + 1, line.at) }
            guard let partner = partners[index] else {
                add(calm.isEmpty ? " " : "+", nil, time, text, isUsual: false)
                if !calm.isEmpty, surplus[write.step, default: 0] > 0 {
                    note("an extra \(write.call)\(Self.content(write))", from: line.at, to: line.at)
                }
                continue
            }
            addMissing(usual[next..<partner], from: lastWrite, to: line.at)
            next = partner + 1
            let paths = Self.paths(write, usual[partner]).filter { !random.contains([write.resource, $0]) }
            add(paths.isEmpty ? " " : "~", usual[partner].number, time, text, isUsual: paths.isEmpty)
            for path in paths.prefix(Self.fieldsShownMax) {
                let values = (write.fields[path] ?? [], usual[partner].fields[path] ?? [])
                let difference = FieldReader.difference(path, values.0, values.1, in: write.resource)
                add(" ", nil, "", "  " + difference, isUsual: false)
                if write.changed.contains(path) || usual[partner].changed.contains(path) {
                    note("in \(write.call): \(difference)", from: line.at, to: line.at)
                }
            }
        }
        addMissing(usual[next...], from: lastWrite, to: .max)
    }

    package var lines: [String] { rows.map(\.text) }

    /// For a terminal: the lines that differ with their neighbours, and of many only the first and the last.
    package var excerpt: [String] {
        let shown = rows.indices.filter { rows[max(0, $0 - 1)...min(rows.count - 1, $0 + 1)].contains { !$0.isUsual } }
        let half = Self.excerptLinesMax / 2
        let kept = shown.count > 2 * half ? Array(shown.prefix(half) + shown.suffix(half)) : shown
        return zip([-1] + kept, kept).flatMap { last, index in (index > last + 1 ? ["..."] : []) + [rows[index].text] }
    }

    private mutating func add(_ mark: String, _ number: Int?, _ time: String, _ text: String, isUsual: Bool) {
        func padded(_ text: String, _ width: Int) -> String {
            String(repeating: " ", count: max(0, width - text.count)) + text
        }
        rows.append(("\(mark)\(padded(number.map { "\($0)" } ?? "", 4))\(padded(time, 9))  \(text)", isUsual))
    }

    private mutating func note(_ difference: String, from: Moment, to: Moment) {
        differences.append(FailureCause(text: "the first difference is \(difference)", at: from, until: to))
    }

    private mutating func addMissing(_ writes: ArraySlice<Journal.Write>, from: Moment, to: Moment) {
        for write in writes {
            let text = "\(write.call)\(Self.content(write))"
            add("-", write.number, "", text, isUsual: false)
            if surplus[write.step, default: 0] < 0 { note("a missing \(text)", from: from, to: to) }
        }
    }

    /// The index in `usual` for each index in `writes` that has a counterpart.
    private static func partners(of writes: [Journal.Write], in usual: [Journal.Write]) -> [Int: Int] {
        var (added, removed) = (Set<Int>(), Set<Int>())
        for change in writes.map(\.step).difference(from: usual.map(\.step)) {
            switch change {
            case .insert(let offset, _, _): added.insert(offset)
            case .remove(let offset, _, _): removed.insert(offset)
            }
        }
        let pairs = zip(writes.indices.filter { !added.contains($0) }, usual.indices.filter { !removed.contains($0) })
        return Dictionary(uniqueKeysWithValues: pairs)
    }

    private static func paths(_ one: Journal.Write, _ other: Journal.Write) -> [String] {
        Set(one.fields.keys).union(other.fields.keys).filter { one.fields[$0] != other.fields[$0] }.sorted()
    }

    /// The first fields that the write has changed. Of the metadata only finalizers are shown, and of a Secret no value.
    private static func content(_ write: Journal.Write) -> String {
        let paths = write.changed.filter {
            $0 == "metadata.finalizers" || !($0.hasPrefix("metadata.") || $0 == "kind" || $0 == "apiVersion")
        }
        let shown = paths.prefix(fieldsShownMax).map { path in
            write.resource == "secrets"
                ? path : "\(path)=\(FieldReader.shown(write.fields[path] ?? write.masked[path] ?? []))"
        }
        return paths.isEmpty ? "" : ": " + (shown + (paths.count > shown.count ? ["..."] : [])).joined(separator: " ")
    }
}
