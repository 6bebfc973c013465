// Results in the XML form of JUnit, which CI systems show. Any text may go in, such as a command's output. No I/O.

/// One suite of test cases.
///
///     JUnitReport(suite: "tern drill", cases: [.init(name: "kill the leader", milliseconds: 1200)]).xml
package struct JUnitReport: Sendable {
    package struct Case: Sendable {
        package var name: String
        package var milliseconds: Int
        /// The reasons why the case failed; none if it passed.
        package var failures: [String]
        /// The case's measurements or output.
        package var output: String
        /// Why the case has tested nothing.
        package var skipReason: String?

        package init(name: String, milliseconds: Int = 0, failures: [String] = [], output: String = "") {
            (self.name, self.milliseconds, self.failures, self.output) = (name, milliseconds, failures, output)
        }

        package init(_ check: Check) {
            self.init(
                name: check.name, failures: check.findings.kept.map { "\($0.object): \($0.text)" },
                output: check.summary)
        }
    }

    private let suite: String
    private let cases: [Case]

    package init(suite: String, cases: [Case]) { (self.suite, self.cases) = (suite, cases) }

    package var xml: String {
        let failed = cases.count { !$0.failures.isEmpty }
        let time = Self.seconds(cases.reduce(0) { $0 + $1.milliseconds })
        let skipped = cases.count { $0.skipReason != nil }
        let totals =
            #"tests="\#(cases.count)" failures="\#(failed)" errors="0" time="\#(time)""#
            + (skipped == 0 ? "" : #" skipped="\#(skipped)""#)
        let head: [String] = [
            #"<?xml version="1.0" encoding="UTF-8"?>"#, "<testsuites \(totals)>",
            #"  <testsuite name="\#(Self.escape(suite))" \#(totals)>"#
        ]
        return (head + cases.flatMap(lines) + ["  </testsuite>", "</testsuites>", ""]).joined(separator: "\n")
    }

    private func lines(of item: Case) -> [String] {
        let names = #"classname="\#(Self.escape(suite))" name="\#(Self.escape(item.name))""#
        var lines = [#"    <testcase \#(names) time="\#(Self.seconds(item.milliseconds))">"#]
        if let first = item.failures.first {
            let all = Self.escape(item.failures.joined(separator: "\n"))
            lines.append(#"      <failure message="\#(Self.escape(first))">\#(all)</failure>"#)
        }
        if let reason = item.skipReason { lines.append(#"      <skipped message="\#(Self.escape(reason))"/>"#) }
        if !item.output.isEmpty { lines.append("      <system-out>\(Self.escape(item.output))</system-out>") }
        return lines + ["    </testcase>"]
    }

    private static func seconds(_ milliseconds: Int) -> String {
        let whole = max(0, milliseconds)
        return "\(whole / 1000).\(String(1000 + whole % 1000).dropFirst())"
    }

    /// XML 1.0 §2.2 allows most control characters in no form, so they become U+FFFD.
    private static func escape(_ text: String) -> String {
        var escaped = ""
        for scalar in ReportPage.escape(text).unicodeScalars {
            switch scalar.value {
            case 9, 10, 13: escaped += "&#\(scalar.value);"
            case ..<0x20, 0xFFFE, 0xFFFF: escaped += "\u{FFFD}"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }
}
