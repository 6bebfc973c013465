// A restore beside a running original, on masters without systemd.
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct RestoredCopyTests {
    @Test func `a copy leaves its original alone until that is gone and the operator says so`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let folder = cluster.folder
        let receiver = ChildProcess(
            "exec " + cluster.inside("busybox httpd -f -p 127.0.0.1:8080 -h \(folder)"), in: folder, log: "httpd.log")
        defer { receiver.end("KILL") }
        let file = try backUpOriginal(cluster)
        let rehearsed = cluster.tern(1, "restore \(file) --rehearse @")
        #expect(rehearsed.contains("objects   4 namespaces") && rehearsed.contains("can be restored"), "\(rehearsed)")
        #expect(
            rehearsed.contains("file      \(folder)/audit.yaml") && !Shell.run("ls \(folder)").contains("audit.yaml"))

        let restore = "restore \(file) --yes --advertise-address 10.99.0.2"
        #expect(cluster.tern(2, "\(restore) --original-is-gone @").contains("original cluster answers at 10.99.0.1"))
        #expect(!Shell.run("ls \(folder)/2").contains("data"))
        let restored = cluster.tern(2, "\(restore) @")
        #expect(restored.contains("This is a copy") && !restored.contains("s/--masters"), "\(restored)")
        cluster.start(2)
        let copy = cluster.tern(2, "init @")
        #expect(copy.contains("tern join 10.99.0.2:6443 "), "\(copy) \(cluster.log(2))")
        #expect(cluster.tern(2, "offsite resume @").contains("belongs to its original"))
        #expect(cluster.tern(2, "notify resume @").contains("belongs to its original"))
        for words in ["notify", "notify test"] { #expect(cluster.tern(2, "\(words) @").contains("sends nothing")) }
        #expect(cluster.log(2).contains("this cluster was restored, and sends nothing"))
        #expect(cluster.tern(2, "restore --original-is-gone --yes @").contains("nothing was changed"))
        #expect(cluster.tern(2, "backup \(folder)/of-copy @").contains("saved revision"))

        cluster.stop(1)
        let taken = cluster.tern(2, "restore --original-is-gone --yes @")
        #expect(taken.contains("has taken the original's place") && taken.contains("tern notify resume"), "\(taken)")
        #expect(cluster.tern(2, "init @").contains("tern join 10.99.0.3:6443 "))
        #expect(cluster.tern(2, "offsite resume @").contains("read it back"))
        #expect(cluster.tern(2, "notify resume @").contains("A heartbeat goes to"))
    }

    /// Starts a master with an endpoint, a sign of life, offsite backups and an audit policy, whose file is then lost.
    private func backUpOriginal(_ cluster: InstalledCluster) throws -> String {
        let folder = cluster.folder
        let policy = "{\"apiVersion\": \"audit.k8s.io/v1\", \"kind\": \"Policy\", \"rules\": [{\"level\": \"None\"}]}"
        _ = Shell.run(
            "cd \(folder); age-keygen -o key; printf '[far]\\ntype = local\\n' >rclone; echo '\(policy)' >audit.yaml")
        let flags = "--bind-address 10.99.0.1 --audit-policy-file \(folder)/audit.yaml --audit-log-path -"
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- \(flags)")
        cluster.start(1)
        let original = cluster.tern(1, "init --control-plane-endpoint 10.99.0.3 @")
        try #require(original.contains("tern join 10.99.0.3:6443 "), "\(original) \(cluster.log(1))")
        #expect(cluster.run("kubectl create secret generic kept --from-literal=a=b").contains("created"))
        let told = cluster.tern(1, "notify enable --alive-url http://127.0.0.1:8080/holder @")
        try #require(told.contains("A heartbeat goes to"), "\(told)")
        let remote = "far:\(folder)/far --rclone-config \(folder)/rclone"
        let enabled = cluster.tern(1, "offsite enable \(remote) --recipient $(age-keygen -y \(folder)/key) @")
        try #require(enabled.contains("read it back"), "\(enabled)")
        _ = Shell.run("cd \(folder); rm audit.yaml; sed -i 's/$/ /' key")
        return "\(remote) --identity-file \(folder)/key"
    }
}
