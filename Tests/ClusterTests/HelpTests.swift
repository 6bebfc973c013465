// The command line of the built program, and the documents that describe it. No test here needs root.
import Foundation
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"))
struct HelpTests {
    private static let checkout = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

    private func tern(_ words: String) -> String { Shell.run("\(TernProgram.command) \(words)") }

    @Test(arguments: ReferencePage.allCases)
    func `the page of flags and that of findings match the program`(_ reference: ReferencePage) throws {
        let name = "\(reference.rawValue).md"
        let path = "\(Self.checkout)/docs/reference/\(name)"
        let page = try reference.text()
        if ProcessInfo.processInfo.environment["UPDATE"] == "1" {
            try page.write(toFile: path, atomically: true, encoding: .utf8)
        }
        guard try String(contentsOfFile: path, encoding: .utf8) != page else { return }
        let current = "\(Shell.temporaryDirectory())/\(name)"
        try page.write(toFile: current, atomically: true, encoding: .utf8)
        Issue.record("docs/reference/\(name) is out of date: run 'make flags', or replace it with \(current)")
    }

    @Test func `every flag on a command line in the documents exists for its command`() throws {
        let help = try CommandHelp()
        let pages = try FileManager.default.subpathsOfDirectory(atPath: "\(Self.checkout)/docs")
            .filter { $0.hasSuffix(".md") && !$0.hasPrefix("decisions/") }
        for page in ["README.md"] + pages.sorted().map({ "docs/\($0)" }) {
            let text = try String(contentsOfFile: "\(Self.checkout)/\(page)", encoding: .utf8)
            for flag in help.unknownFlags(in: text) { Issue.record("\(page): there is no '\(flag)'") }
        }
    }

    @Test func `unknown flags are found in code spans, continued lines and passed arguments`() throws {
        let text = """
            `tern member add --witness --a` and --b, `tern up --worker-options "--overlay none"`
            ```sh
            tern init --worker -- --cluster-cidr x \\
              --c=1   # --d
            tern host m1 -- tern doctor --quiet --e | grep --f
            ```
            """
        #expect(
            try CommandHelp().unknownFlags(in: text) == ["tern member add --a", "tern master --c", "tern doctor --e"])
    }

    @Test func `the manual page has a section for every command`() throws {
        let manual = Shell.run("sh \(Self.checkout)/packaging/man.sh \(TernProgram.command)")
        for command in try CommandHelp().displayed.dropFirst() {
            #expect(manual.contains(".SS \(command.name)\n"), "\(command.name)")
        }
    }

    /// The malformed list of members ends the master after its flags were parsed and before it creates anything.
    @Test(arguments: [("40s", true), ("1m30s", true), ("500ms", true), ("40", true), ("soon", false), ("4 s", false)])
    func `a length of time is a duration or a number of seconds`(_ value: String, _ isValid: Bool) {
        let master = "master --name m1 --data-dir /dev/null --advertise-address 127.0.0.1 --initial-cluster none"
        let answer = tern("\(master) '--node-monitor-grace-period=\(value)'")
        let expected = isValid ? "--initial-cluster is malformed" : "is invalid for '--node-monitor-grace-period"
        #expect(answer.contains(expected), "\(answer)")
    }

    @Test func `join and worker take the hash of the authority under both names`() throws {
        let hashes: Set = ["--ca-hash", "--ca-cert-hash"]
        let commands = try CommandHelp().displayed.filter { !$0.flags.isDisjoint(with: hashes) }
        #expect(commands.map(\.name) == ["tern join", "tern worker"])
        #expect(commands.allSatisfy { $0.flags.isSuperset(of: hashes) })
    }
}
