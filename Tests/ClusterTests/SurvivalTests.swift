// `tern offsite` and `tern drill` on masters without systemd. `make test-install WHAT=survival` has them on machines.
import System
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct SurvivalTests {
    /// Returns the command for further masters.
    private func found(_ cluster: InstalledCluster) throws -> Substring {
        let first = "init --name m1 --advertise-address 10.99.0.1 @"
        _ = cluster.tern(1, first + " -- --bind-address 10.99.0.1")
        cluster.start(1)
        let printed = cluster.tern(1, first)
        return try #require(printed.split(separator: "\n").first { $0.contains("--identity-key") }, "\(printed)")
    }

    @Test func `a drill refuses one master, passes on three, and leaves nothing`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let join = try found(cluster)
        let drill =
            "drill --pki-dir \(cluster.folder)/1/data/pki --server 10.99.0.1:6443 --fault-time 1s --pause-max 5m"
        #expect(cluster.tern(1, drill + " --yes -o json").contains(#""refused":"a drill needs three masters"#))
        let whatIf = "doctor --what-if --pki-dir \(cluster.folder)/1/data/pki --server 10.99.0.1:6443"
        #expect(cluster.tern(1, whatIf).contains("if m1 dies: the control plane STOPS"))
        for machine in [2, 3] {
            _ = cluster.follow(join, on: machine)
            cluster.start(machine)
            try #require(cluster.hasVoters(machine), "\(cluster.log(machine))")
        }
        let page = "\(cluster.folder)/drill.html"
        _ = Shell.run("echo earlier >\(page)")
        let declined = "\(TernProgram.command) \(drill) --report \(page) </dev/null 2>&1 | grep -q 'not confirmed'"
        #expect(Shell.succeeds(cluster.inside(declined)))
        #expect(Shell.succeeds("grep -qx earlier \(page)"))
        #expect(cluster.run("kubectl --as someone create --raw /tern/machine/kill -f /dev/null").contains("Forbidden"))
        let output = cluster.tern(1, drill + " --yes --report \(page)")
        #expect(Shell.succeeds("grep -q 'The drill passed: 7 of 7 steps' \(page)"))
        #expect(output.contains("7 injected") && output.hasSuffix("The drill passed.\n"), "\(output)")
        #expect((1...3).map(cluster.log).joined().ranges(of: "master started").count == 7)
        let refused = cluster.tern(1, drill + " --yes --faults slow-disk")
        #expect(refused.contains("needs a development cluster with namespaces"), "\(refused)")
        let chosen = Shell.run(
            cluster.inside("\(TernProgram.command) \(drill) --yes --faults freeze@follower --repeat 2 2>&1"))
        #expect(Set(chosen.matches(of: /pause@follower:1s \((m\d)\)/).map(\.1)).count == 2, "\(chosen)")
        #expect(chosen.contains("had none of these faults") && chosen.hasSuffix("The drill passed.\n"), "\(chosen)")
        #expect(!cluster.run("kubectl get jobs,configmaps -n kube-system").contains("tern-drill"))
    }

    @Test func `a token that rclone renews is kept for the next run, also by a trial or a failed backup`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let folder = cluster.folder
        let rclone = try #require(Shell.find("rclone"))
        // As with Box, each token works once, and rclone writes its successor into the configuration.
        let provider = """
            #!/bin/sh
            file=$(printf '%s\\n' "$@" | grep 'rclone.conf$'); token=$(cat \(folder)/token)
            grep -qx "token = $token" "$file" || { echo invalid_grant; exit 1; }
            echo "secret$$" >\(folder)/token; sed -i "s/^token = .*/token = secret$$/" "$file"
            [ ! -e \(folder)/down ] && exec \(rclone) "$@"

            """
        _ = Shell.run("cd \(folder); mkdir bin; echo first >token; age-keygen -o key")
        try Files.write(provider, to: "\(folder)/bin/rclone", mode: 0o755)
        try Files.write("[far]\ntype = local\ntoken = first\n", to: "\(folder)/rclone")
        _ = try found(cluster)
        let remote = "far:\(folder)/far --rclone-config \(folder)/rclone"
        let enabled = cluster.tern(1, "offsite enable \(remote) --recipient $(age-keygen -y \(folder)/key) @")
        try #require(enabled.contains("read it back"), "\(enabled)")
        _ = Shell.run("touch \(folder)/down")
        #expect(cluster.tern(1, "offsite run @").contains("rclone copyto"))
        _ = Shell.run("rm \(folder)/down")
        let saved = cluster.tern(1, "offsite run @")
        #expect(saved.contains("read it back"), "\(saved)")
        #expect(Shell.run("grep -rl 'token = secret' \(folder)/1/data/store") == "[exit 1]\n")
    }

    @Test func `the leader sends backups away, a failure shows, and the private key alone restores`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let folder = cluster.folder
        _ = try found(cluster)
        _ = Shell.run("cd \(folder); age-keygen -o key; age-keygen -o other; printf '[far]\\ntype = local\\n' >rclone")
        let remote = "far:\(folder)/far/away --rclone-config \(folder)/rclone"
        // The master's service makes the first trial.
        #expect(cluster.tern(1, "offsite enable \(remote) --recipient wrong @").contains("m1: age --encrypt"))
        #expect(cluster.tern(1, "offsite run @").contains("not set up"))
        #expect(cluster.run("kubectl create secret generic kept --from-literal=a=b").contains("created"))
        let enabled = cluster.tern(
            1,
            "offsite enable \(remote) --recipient $(age-keygen -y \(folder)/key) --keep 1 --schedule \"$(printf '\\100')every 1s\" @"
        )
        let first = try #require(enabled.firstMatch(of: /tern-\w+\.tar\.gz\.age/), "\(enabled)").output
        #expect(Shell.succeeds("[ ! -e \(folder)/far/away/\(first) ]"), "\(cluster.log(1))")
        let passed = #"'"kind":"backup","target":"","passed":true'"#
        #expect(Shell.succeeds(cluster.inside("kubectl get --raw /tern/status") + " | grep -qF \(passed)"))
        _ = Shell.run("cd \(folder); flock 1/data/offsite sh -c 'mv far saved; touch far'")
        #expect(cluster.tern(1, "offsite run @").contains("rclone copyto"))
        #expect(cluster.tern(1, "doctor @").contains("trouble offsite backup: it failed"))
        #expect(cluster.run("kubectl get --raw /metrics").contains("tern_offsite_backup{state=\"failed\"} 1"))
        cluster.stop(1, "KILL")
        _ = Shell.run("cd \(folder); flock 1/data/offsite sh -c 'rm -r far 1/data; mv saved far'")
        #expect(
            cluster.tern(1, "restore \(remote) --identity-file \(folder)/other --yes @").contains("no identity matched")
        )
        #expect(cluster.tern(1, "restore \(remote) --identity-file \(folder)/key --yes @").contains("restored"))
        cluster.start(1)
        #expect(Shell.succeeds(cluster.inside("kubectl get secret kept")), "\(cluster.log(1))")
        #expect(cluster.tern(1, "offsite run @").contains("tern offsite resume"))
    }
}
