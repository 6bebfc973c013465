// Broken promises, as checkers report them. Each names its time and object; the fault is found by the time.

/// One broken promise.
package struct Finding: Sendable, Equatable {
    package var at: Moment
    package var object: String
    package var text: String

    package init(at: Moment, object: String, text: String) {
        self.at = at
        self.object = object
        self.text = text
    }
}

/// The first findings, and the number of all.
package struct Findings: Sendable {
    static let keptMax = 50
    package private(set) var kept: [Finding] = []
    package private(set) var count = 0

    package init() {}

    package var isEmpty: Bool { count == 0 }

    package mutating func add(_ at: Moment, _ object: String, _ text: String) {
        count += 1
        if kept.count < Self.keptMax { kept.append(Finding(at: at, object: object, text: text)) }
    }

    package mutating func add(_ other: Findings) {
        count += other.count
        kept += other.kept.prefix(Self.keptMax - kept.count)
    }
}

/// The verdict on one promise over the whole run.
package struct Check: Sendable {
    package var name: String
    /// The work that was done and counted.
    package var summary: String
    package var findings: Findings

    package init(name: String, summary: String, findings: Findings) {
        self.name = name
        self.summary = summary
        self.findings = findings
    }

    package var hasPassed: Bool { findings.isEmpty }
}
