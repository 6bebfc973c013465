// Natural mistakes on a command line, and the answers to them. Nothing is run.
import API
import ArgumentParser
import Glibc
import NIOCore
import Program
import Testing

@testable import Commands

@Suite struct MistakeTests {
    /// The refusal of a line; empty if it parses.
    private func answer(_ text: String) -> String {
        let line = CommandWords(text.split(separator: " ").map(String.init))
        do {
            try line.requireKnownCommand()
            try line.requireValues()
        } catch { return error.description }
        do { _ = try Tern.parseAsRoot(line.words) } catch {
            return line.advice(on: Tern.message(for: error)) ?? Tern.message(for: error)
        }
        return ""
    }

    @Test(arguments: [
        ("stauts", "'tern status'"), ("help tokn", "'tern token'"), ("--context a stauts", "'tern status'"),
        ("backup help", "write ./help"), ("status --context=", "--context is empty"), ("health", "'tern status'"),
        ("reset", "'tern remove'"), ("kil m1", "'tern kill'"),
        ("completion bash", "--generate-completion-script"), ("token lst", "'tern token list'"),
        ("keys rotate store", "It has status, replace, finish, extend"), ("test make e2e", "follows after '--'"),
        ("config set masters --event-ttl 24h", "tern config set ... -- --event-ttl"),
        ("init --cluster-cidr 10.0.0.0/16", "Flags of 'tern master' follow after '--'"),
        ("up --master 3", "'--masters'"),
        ("backup status", "write ./status"), ("init --worker-options --a", "needs --worker"),
        ("restore --original-is-gone --at 5", "takes only"), ("restore a --rclone-config b", "needs --identity-file"),
        ("snapshot save a --data-dir b --endpoint c", "excludes"), ("member list --cacert a", "needs --endpoint"),
        ("sim --cluster --trace", "takes only"), ("doctor --accepted --what-if", "--what-if"),
        ("token create --ttl 500ms", "from 1s on"), ("undelete a --ago 1d -o yaml", "is for --dry-run")
    ])
    func `a mistake gets its cause and the next step`(_ line: String, _ expected: String) {
        #expect(answer(line).contains(expected), "\(answer(line))")
    }

    @Test(arguments: [
        "kill m1", "dev kill m1", "status -ojson", "history --since 7d", "backup saved --keep 2", "backup list",
        "backup ls", "member ls", "--context a status", "-o json token --kubeconfig=a list", "backup -o json list",
        "-y down",
        "adopt run --wait-seconds=60 --rehearsal-seconds 1", "member certificate --output c", "test -- make e2e",
        "down --remove -y", "host m1 -- ip --wait-seconds", "keys --pki-dir a", "config"
    ])
    func `a usual line parses`(_ line: String) { #expect(answer(line) == "") }

    @Test func `an alias is replaced only in front of two dashes, and only for its command`() {
        #expect(
            CommandWords(["adopt", "run", "--wait-seconds=5", "--", "--wait-seconds"]).words.suffix(3) == [
                "--timeout=5", "--", "--wait-seconds"
            ])
        #expect(CommandWords(["status", "--output", "json"]).words == ["status", "--output", "json"])
        #expect(CommandWords(["help", "kill"]).words == ["dev", "kill", "--help"])
    }

    @Test func `an option that is given twice is named, unless it collects its values`() {
        #expect(
            CommandWords(["kubeconfig", "--group", "a", "--group=b", "--user=c", "--user", "c"]).overriddenOptions == [
                "--group"
            ])
        #expect(CommandWords(["drill", "--url", "a", "--url", "b"]).overriddenOptions == [])
        let collecting = Leaf.all.filter { !($0.type is any ServingCommand.Type) }.flatMap(\.arguments).filter {
            $0["kind"] == "option" && $0["isRepeating"] == true
        }
        #expect(Set(collecting.flatMap(Leaf.spellings)).isSubset(of: CommandWords.repeatableOptions))
    }

    @Test func `a refused credential and a failure of TLS name the next step`() {
        let raw = "TLS: a:1: handshakeFailed(NIOSSL.BoringSSLError.sslError([CERTIFICATE_VERIFY_FAILED at a.cc:320]))"
        for error in [Status.serviceUnavailable(raw), Status.failure("Unauthorized", "Unauthorized", code: 401)] {
            let words = CommandFailure(explaining: error, mayUseSudo: true).description
            #expect(words.contains("'tern kubeconfig'") && !words.contains("NIO"), "\(words)")
        }
    }

    @Test func `no type of Swift or NIO reaches the user`() {
        let errors: [(any Error, String)] = [
            (CancellationError(), "the command was interrupted"),
            (IOError(errnoCode: ECONNREFUSED, reason: "connect"), "Connection refused"),
            (ChannelError.connectTimeout(.seconds(5)), "no answer within 5000 ms")
        ]
        for (error, words) in errors {
            #expect(CommandFailure(explaining: error, mayUseSudo: true).description == words)
        }
        #expect(CommandFailure(explaining: ValidationError("wrong"), mayUseSudo: true).status == .usage)
    }
}
