// The turn and the rollouts, with the real program on three masters.
import API
import System
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(10)))
struct TurnCommandTests {
    @Test func `announced work keeps a second master up, and an upgrade that is killed is finished`() async throws {
        let user = FirstClusterTests.Newcomer()
        try await user.withCluster("--loopback") { _, _ in
            #expect(user.attempt("turn take m9 --reason disk").contains("no machine 'm9'"))
            try await eventually("m2 may go") { user.attempt("turn ask m2") == "m2 may go now.\n" }
            try user.tern("turn take m2 --reason disk")
            let members = try user.tern("member list").split(separator: "\n")
            let third = try #require(members.first { $0.contains("\tm3\t") }).prefix { $0 != "\t" }
            for words in ["turn take m2 --reason fan", "member remove \(third) --yes"] {
                #expect(user.attempt(words).contains("holds the maintenance lock"), "\(words)")
            }
            #expect(user.attempt("turn release </dev/null").contains("not confirmed"))
            #expect(user.attempt("turn release m3").contains("The maintenance lock stays"))
            try user.tern("dev kill m2")
            for words in ["turn ask m3", "turn take m3 --reason fan", "keys replace front-proxy"] {
                #expect(user.attempt(words).contains("holds the maintenance lock"), "\(words)")
            }
            try await eventually("the verdict names the work") { user.attempt("doctor").contains("planned: disk") }
            #expect(user.attempt("turn release m2 --timeout 1s").contains("is not back"))
            try user.tern("turn release m2 --timeout 0")
            #expect(user.attempt("turn ask m3").contains("not ready: m2"))
            try user.tern("dev start m2")

            try await eventually("m2 is back") { user.attempt("turn ask m3") == "m3 may go now.\n" }
            try user.tern("config set masters -- --event-ttl 24h")
            let flags = try user.tern("config")
            #expect(flags.contains("--event-ttl") && !flags.contains("config apply"), "\(flags)")
            #expect(try user.tern("turn") == "The maintenance lock is free.\n")

            try user.tern("backup .tern/backups")
            try installLaterBuild(in: user.folder)
            try await eventually("the plan has no problem") { !user.attempt("upgrade plan").contains("[exit ") }
            #expect(user.attempt("keys replace front-proxy").contains("tern upgrade apply"))
            _ = user.attempt(
                "upgrade apply >said 2>&1 & until grep -q restarting said || ! kill -0 $!; do sleep 0.05; done; "
                    + "sleep 0.2; kill -KILL $!; wait")
            try await eventually("the turn is overdue") { user.attempt("turn").contains("tern turn resume") }
            try user.tern("turn resume")
            #expect(try user.tern("turn") == "The maintenance lock is free.\n")
            let plan = try user.tern("upgrade plan")
            #expect(plan.contains("nothing is left to do"), "\(plan)")
        }
    }

    /// Gives the program the stamp of another commit that is one second later, as a new package would.
    private func installLaterBuild(in folder: String) throws {
        let commit = try #require(Shell.run("\(folder)/tern version").firstMatch(of: /commit (\w+)/)).1
        let script = """
            import os, re
            program = open("tern", "rb").read()
            stamp = re.search(rb"\(commit)[0-9a-f]* (\\d+)", program)
            later = b"%s %d" % (b"a" * 40, int(stamp[1]) + 1)
            open("later", "wb").write(program.replace(stamp[0], later))
            os.chmod("later", 0o755)
            os.rename("later", "tern")
            """
        try Files.write(script, to: "\(folder)/stamp.py")
        try #require(Shell.run("cd \(folder); python3 stamp.py") == "")
    }
}
