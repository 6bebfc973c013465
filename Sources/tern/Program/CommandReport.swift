// The result of a command that reports: the same facts for a person and for a script.
import API

package struct CommandReport: Sendable {
    package enum Form: String, CaseIterable, Sendable { case text, json }

    /// Empty if the command has already said everything in its steps.
    package var text: String
    package var tree: JSON
    package var status: ExitStatus
    /// Words of the text that a terminal shows in colour.
    package var highlight: (words: String, colour: Terminal.Colour)?

    package init(_ text: String, _ tree: JSON, status: ExitStatus = .success) {
        (self.text, self.tree, self.status) = (text, tree, status)
    }

    package init(lines: [String], _ tree: JSON, status: ExitStatus = .success) {
        self.init(lines.joined(separator: "\n"), tree, status: status)
    }

    /// Prints the report, and ends the command unless its status is success.
    package func show(as form: Form) throws(CommandEnd) {
        if form == .json {
            Terminal.printDocument(tree.text)
        } else if let highlight {
            Terminal.printLine(text, colouring: highlight.words, highlight.colour)
        } else if !text.isEmpty {
            printLine(text)
        }
        if status != .success { throw CommandEnd(status) }
    }
}

extension JSON {
    package init(strings: [String]) { self = .array(strings.map { .string($0) }) }

    /// A string, or null.
    package init(orNull text: String?) { self = text.map { .string($0) } ?? .null }
}
