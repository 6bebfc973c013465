// `tern fault` and a drill with `--faults`, with the real program on three masters.
import API
import System
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(10)))
struct FaultCommandTests {
    private let user = FirstClusterTests.Newcomer()

    private var isFrozen: Bool {
        Shell.run("grep -q '^State:.T' /proc/$(head -n 1 \(user.folder)/.tern/run/m2.pid)/status").isEmpty
    }

    /// Starts a command that freezes m2 for an hour, and returns its PID once that acts.
    private func freeze(_ words: String = "fault freeze@m2:1h") async throws -> String {
        let pid = user.attempt("\(words) >said 2>&1 & echo $!").filter(\.isNumber)
        try await eventually("m2 is frozen") {
            Shell.succeeds("grep -q pause@m2 \(user.folder)/.tern/faults/m2-pause.claim") && isFrozen
        }
        return pid
    }

    @Test func `a fault heals whatever ends its command, and a killed drill leaves no earlier result`() async throws {
        try await user.withCluster("--loopback") { _, _ in
            #expect(user.attempt("fault loss@all").contains("needs a development cluster with namespaces"))
            for signal in ["HUP", "KILL"] {
                _ = Shell.run("kill -\(signal) \(try await freeze())")
                try await eventually("m2 runs after SIG\(signal)") { !isFrozen }
            }

            _ = try await freeze()
            #expect(user.attempt("fault pause@m2").contains("acts there already") && isFrozen)
            _ = Shell.run("kill -KILL $(head -n 1 \(user.folder)/.tern/run/fault-m2-pause.pid)")
            try await eventually("the command names the remedy") {
                Shell.succeeds("grep -q 'tern heal' \(user.folder)/said")
            }
            try user.tern("heal")
            #expect(try Files.text("\(user.folder)/.tern/faults/m2-pause.claim") == "" && !isFrozen)

            let lines = try user.tern("fault kill@m1+cut-off@m3,restart@m2 --for 1s")
            #expect(lines == "kill@m1:1s (m1)\npartition@m3:1s (m3)\nrestart@m2:1s (m2)\n")

            try Files.write("yesterday", to: "\(user.folder)/drill.xml")
            let drill = try await freeze("drill --yes --faults pause@m2:1h --junit drill.xml")
            _ = Shell.run("kill -KILL \(drill)")
            try await eventually("m2 runs after the drill") { !isFrozen }
            #expect(try Files.text("\(user.folder)/drill.xml").contains("it still runs, or was killed"))

            // The cluster's end also ends the keeper, which `withCluster` would find.
            let last = try await freeze()
            try user.tern("down")
            try await eventually("the command ends") {
                !Shell.run(Shell.isAlive("\(last)")).isEmpty
            }
            #expect(try Files.text("\(user.folder)/said").contains("another command has ended it"))
        }
    }
}
