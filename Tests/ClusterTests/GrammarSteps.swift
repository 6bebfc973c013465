// Steps for a test that has a fresh development cluster on loopback: the rules of docs/reference/commands.md that only a
// run can show.
import API
import System
import TestSupport
import Testing

struct GrammarSteps {
    /// The cluster's directory, with the program in it.
    let folder: String

    private func tern(_ words: String) -> String { Shell.run("cd \(folder); ./tern \(words)") }

    /// Runs the program outside the cluster's directory.
    private func elsewhere(_ words: String, with kubeconfig: String) -> String {
        Shell.run("cd /; KUBECONFIG=\(folder)/\(kubeconfig) \(folder)/tern \(words)")
    }

    /// `monitor` and `viewer` are tokens with the roles `system:monitoring` and `view`.
    func checkKubeconfigs(monitor: String, viewer: String) throws {
        let own = try Files.text("\(folder)/.tern/kubeconfig")
        for (name, token) in [("monitor", monitor), ("viewer", viewer)] {
            let text = own.replacing(/client-certificate-data: \S+\s+client-key-data: \S+/, with: "token: \(token)")
            try Files.write(text, to: "\(folder)/\(name)")
        }
        for (words, shown) in [
            ("status", "\nm3  "), ("leader", "m"), ("history", ""), ("doctor", "ok      master m2\n")
        ] {
            let output = elsewhere(words, with: "monitor")
            #expect(output.contains(shown) || shown.isEmpty, "\(words): \(output)")
            #expect(!output.contains("[exit "), "\(words): \(output)")
            #expect(elsewhere(words, with: "viewer").contains("system:monitoring"), "\(words)")
        }
        for (setting, refusal) in [("as: nobody", "nobody"), ("password: a", "does not support: password")] {
            try Files.write(own.replacing("  user:\n", with: "  user:\n    \(setting)\n"), to: "\(folder)/other")
            let output = tern("token list --kubeconfig other")
            #expect(output.contains(refusal) && output.hasSuffix("[exit 1]\n"), "\(output)")
        }
    }

    func checkReports() throws {
        let reports = [
            "status", "leader", "history", "doctor", "version", "token create", "token list", "member list", "keys",
            "encryption status", "config", "upgrade plan", "backup .tern/backups", "backup list", "kubeconfig",
            "snapshot save snapshot", "snapshot inspect snapshot", "member certificate --directory client"
        ]
        for words in reports {
            let output = Shell.run("cd \(folder); { ./tern \(words) -o json 2>errors || true; }")
            #expect(throws: Never.self, "\(words): \(output) \(Shell.run("cat \(folder)/errors"))") {
                try JSON.parse(Array(output.utf8))
            }
        }
        #expect(tern("backup list").contains(/\nlocal +\d+[sm] +\S+\/.tern\/backups\/tern-/))
    }

    func checkDryRunsAndRepeats() {
        let token = String(tern("token create --quiet").prefix(6))
        let member = String(tern("member list").prefix { $0 != "\t" })
        for words in ["token delete \(token)", "member remove \(member)", "keys finish store", "down --remove"] {
            #expect(tern("\(words) --dry-run").hasSuffix("nothing was changed.\n"), "\(words)")
            #expect(tern("\(words) </dev/null").contains("not confirmed"), "\(words)")
        }
        #expect(tern("token list").contains(token) && tern("member list").contains(member))
        for words in ["token delete \(token) -y", "encryption enable", "config unset masters event-ttl", "keys extend"]
        {
            for _ in 1...2 { #expect(!tern(words).contains("[exit "), "\(words)") }
        }
        #expect(tern("kubeconfig >/dev/full").contains("No space left"))
        #expect(elsewhere("token create", with: "mistyped").contains("names no file that exists"))
        #expect(tern("kill m3; ./tern resume m3").contains("tern start m3"))
        #expect(tern("start m3; ./tern pause m3; ./tern start m3; ./tern restart m3 >/dev/null") == "")
        #expect(tern("member transfer m9").contains("has m1, m2, m3"))
        #expect(tern("remove m1 --yes").contains("this is a development cluster"))
    }
}
