// A master of the oldest build is upgraded: today's program starts with the data that it left, and a backup of it
// makes a new cluster.
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(5)))
struct ReleasedMasterTests {
    private static let store =
        "\(#filePath.split(separator: "/").dropLast(2).map { "/\($0)" }.joined())/Data/Released/1/master-store.tar.gz"

    /// Whether the master at this address serves; kubectl uses it from then on.
    private func serves(_ cluster: InstalledCluster, _ machine: Int) -> Bool {
        let server = "https://10.99.0.\(machine):6443"
        let access =
            "\(TernProgram.command) kubeconfig --pki-dir \(cluster.folder)/\(machine)/data/pki --server \(server)"
        let config = "mkdir -p \(cluster.folder)/1/etc && \(access) > \(cluster.folder)/1/etc/kubeconfig"
        return Shell.succeeds("\(config) && \(cluster.inside("kubectl get --raw /readyz"))")
    }

    private func colour(_ cluster: InstalledCluster) -> String {
        cluster.run("kubectl get configmap settings -o jsonpath={.data.colour}")
    }

    @Test func `today's program serves the objects of the oldest build, and restores them from a backup`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let data = "\(cluster.folder)/1/data"
        #expect(Shell.run("mkdir -p \(data)/store && tar -C \(data)/store -xzf \(Self.store)") == "")
        let flags =
            "--name m1 --data-dir \(data) --advertise-address 10.99.0.1 --initial-cluster m1=https://127.0.0.1:14380"
        let master = ChildProcess(
            "exec " + cluster.inside("\(TernProgram.command) master \(flags)"), in: cluster.folder, log: "old.log")
        #expect(serves(cluster, 1), "\(master.log)")
        #expect(colour(cluster) == "green")
        #expect(cluster.run("kubectl get deployment web -o jsonpath={.spec.replicas}") == "2")

        let saved = cluster.tern(1, "backup \(cluster.folder)/backups --endpoint https://10.99.0.1:2379 @")
        let file = try #require(saved.split(separator: " ").last, "\(saved)").filter { $0 != "\n" }
        master.end()
        let without = cluster.tern(2, "restore \(file) --yes @")
        #expect(without.contains("use --name and --advertise-address"), "\(without)")
        let restored = cluster.tern(2, "restore \(file) --yes --name m1 --advertise-address 10.99.0.2 @")
        #expect(restored.contains("restored"), "\(restored)")
        cluster.start(2)
        #expect(serves(cluster, 2), "\(cluster.log(2))")
        #expect(colour(cluster) == "green")
    }
}
