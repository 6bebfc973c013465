// A master that joins takes the flags that the other masters have in their own files.
import Operations
import System
import TestSupport
import Testing

struct InheritedFlagTests {
    @Test func `a joining master is offered the flags that the verdict compares`() throws {
        let own = try MachineConfig(arguments: [
            "--name", "m1", "--log-level=debug", "--cluster-cidr", "10.32.0.0/16", "--controllers=*,-ttl-controller",
            "--oidc-required-claim", "a=b", "--oidc-required-claim", "c=d e", "--event-ttl", "2h",
            "--worker", "--worker-options", "--max-pods 50", "--oidc-groups-prefix", ""
        ])
        var settings = ClusterSettings()
        settings.share(own)
        let received = ClusterSettings(settings.tree)
        #expect(received == settings)
        let flags = received.furtherFlags(beside: [])
        #expect(flags.count == 4)
        #expect(received.sharedFlags(beside: try MachineConfig(arguments: flags)) == settings.sharedFlags(beside: own))
        #expect(
            received.furtherFlags(beside: ["--event-ttl=3h", "--oidc-required-claim", "x=y"])
                == ["--controllers=*,-ttl-controller"])
        var file = ServiceFlags(.master, flags: [])
        file.append(escaping: flags)
        #expect(ServiceFlags(.master, file: try file.text())?.flags == flags)
    }

    @Test(
        .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
        .timeLimit(.minutes(5)))
    func `a master joins with the flags of the first one, and not without their files`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let (policy, audit) = ("\(cluster.folder)/policy.yaml", "\(cluster.folder)/audit.log")
        let text = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}"
        _ = Shell.run("echo '\(text)' >\(policy)")
        let flags = "--audit-policy-file \(policy) --audit-log-path \(audit) --anonymous-auth=false"
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1 \(flags)")
        cluster.start(1)
        let printed = cluster.tern(1, "init @")
        let join = try #require(printed.split(separator: "\n").first { $0.contains("--identity-key") }, "\(printed)")
        _ = Shell.run("mv \(policy) \(policy).away")
        let refusal = cluster.follow(join, on: 2)
        #expect(refusal.contains("this machine lacks: \(policy)"), "\(refusal)")
        #expect(!Files.exists("\(cluster.folder)/2/etc/master.env") && !Files.exists("\(cluster.folder)/2/data/pki"))
        _ = Shell.run("mv \(policy).away \(policy)")
        let answer = cluster.follow(join, on: 2)
        try #require(answer.contains("Start the master as root"), "\(answer)")
        cluster.start(2)
        try #require(cluster.hasVoters(2), "\(cluster.log(2))")
        let status = "curl -sk --noproxy '*' -o /dev/null -w '%{http_code}' https://10.99.0.2:6443/version"
        #expect(Shell.succeeds("[ $(\(cluster.inside(status))) = 401 ]"), "\(cluster.run(status))")
    }
}
