// A cluster's life as an operator has it: one master, then three, a namespace that is deleted and brought back, a
// backup, and a new cluster out of it.
import Glibc
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct InstallTests {
    /// Without this file a master cannot read its Secrets.
    private static let keys = "data/pki/encryption.yaml"

    private func commands(_ text: String) -> [Substring] {
        text.split(separator: "\n").filter { $0.hasPrefix("  tern join ") }.map { $0.dropFirst(2) }
    }

    @Test func `a cluster grows from one master to three, loses a namespace and itself, and has both again`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let first = "init --name m1 --advertise-address 10.99.0.1 @"
        #expect(cluster.tern(1, first + " -- --bind-address 10.99.0.1").contains("Start the master as root"))
        cluster.start(1)
        let printed = cluster.tern(1, first + " --worker")
        checkWorker(cluster, 1, printed)
        let join = commands(printed)
        #expect(join.count == 2, "\(printed) \(cluster.log(1))")
        guard join.count == 2 else { return }
        try grow(cluster, join[0])
        try undelete(cluster)
        try restore(cluster)
    }

    private func grow(_ cluster: InstalledCluster, _ join: Substring) throws {
        let wrong = join.replacing("sha256:", with: "sha256:0").dropLast()
        #expect(cluster.follow(wrong[...], on: 2).contains("--ca-hash"))
        for machine in [2, 3] {
            let answer = cluster.follow(join, on: machine, machine == 3 ? "--worker" : "")
            #expect(answer.contains("Start the master as root"), "\(answer)")
            if machine == 3 { checkWorker(cluster, machine, answer) }
            cluster.start(machine)
            #expect(cluster.hasVoters(machine), "\(cluster.log(machine))")
        }
        #expect(Shell.run("cd \(cluster.folder); for m in 2 3; do cmp 1/\(Self.keys) $m/\(Self.keys) 2>&1; done") == "")
        let again = cluster.follow(join, on: 3)
        #expect(again.contains("The master m3 is ready; the cluster has 3 masters"), "\(again)")
        let mode = Shell.run("stat -c %a \(cluster.folder)/3/data/pki/sa.key")
        #expect(mode == "600\n")
        // Any two of the three go on.
        cluster.stop(3, "KILL")
        #expect(cluster.run("kubectl create namespace shop").contains("created"))
        cluster.start(3)
    }

    /// The settings of a worker beside a master; `printed`: the command's output.
    private func checkWorker(_ cluster: InstalledCluster, _ machine: Int, _ printed: String) {
        #expect(printed.contains("Start this machine's worker"), "\(printed)")
        let settings = Shell.run("cat \(cluster.folder)/\(machine)/etc/worker.env")
        #expect(
            settings.contains("--name m\(machine) ") && settings.contains("--masters 10.99.0.1:6443"), "\(settings)")
        #expect(settings.contains("--register-with-taints node-role.kubernetes.io/control-plane=:NoSchedule"))
        #expect(Shell.run("stat -c %a \(cluster.folder)/\(machine)/data/worker/pki/kubelet.key") == "600\n")
    }

    private func undelete(_ cluster: InstalledCluster) throws {
        _ = cluster.run("kubectl -n shop create configmap settings --from-literal=a=b")
        _ = cluster.run("kubectl -n shop create deployment web --image=none --replicas=2")
        #expect(Shell.succeeds("[ $(\(inPods(cluster)) | wc -l) = 2 ]"))
        let revision = cluster.run("kubectl -n shop get deployment web -o jsonpath={.metadata.resourceVersion}")
        #expect(cluster.run("kubectl delete namespace shop --timeout=60s").contains("deleted"))
        let words = "undelete namespace/shop --revision \(revision) @"
        // The order of the members depends on their random IDs, so each of the others is dead once.
        for dead in [2, 3] {
            cluster.stop(dead, "KILL")
            #expect(Shell.succeeds(cluster.inside("kubectl label namespace default dead=\(dead) --overwrite")))
            let plan = cluster.tern(1, words + " --dry-run")
            #expect(plan.contains("would create  deployments.apps/shop/web"), "\(plan)")
            cluster.start(dead)
        }
        #expect(cluster.run("kubectl get namespace shop").contains("not found"))
        let done = cluster.tern(1, words)
        #expect(done.contains("created  configmaps/shop/settings"), "\(done)")
        #expect(cluster.run("kubectl -n shop get configmap settings -o jsonpath={.data.a}") == "b")
        #expect(Shell.succeeds("[ $(\(inPods(cluster)) | wc -l) = 2 ]"))
        #expect(cluster.tern(1, words).contains("0 objects came back"))
    }

    private func inPods(_ cluster: InstalledCluster) -> String {
        cluster.inside("kubectl -n shop get pods -l app=web --no-headers")
    }

    private func restore(_ cluster: InstalledCluster) throws {
        let saved = cluster.tern(1, "backup \(cluster.folder)/backups --keep 1 @")
        let file = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        #expect(Shell.run("stat -c %a \(file)") == "600\n", "\(saved)")
        #expect(cluster.tern(1, "restore \(file) --yes @").contains("a master runs on"))
        for machine in 1...3 { cluster.stop(machine) }
        let restored = cluster.tern(1, "restore \(file) --yes @")
        #expect(restored.contains("restored") && restored.contains("This master's name is m1.\n"), "\(restored)")
        #expect(Shell.run("cd \(cluster.folder); cmp 1/\(Self.keys) 3/\(Self.keys) 2>&1") == "")
        cluster.start(1)
        let join = try #require(commands(cluster.tern(1, "init @")).first)
        #expect(cluster.run("kubectl -n shop get configmap settings -o jsonpath={.data.a}") == "b")
        // Like the command of `tern replace`, this one lists masters that are down, one at the machine's own address.
        let stale = join.replacing("10.99.0.1:6443", with: "10.99.0.1:6443,10.99.0.2:6443,10.99.0.3:6443")
        let joined = cluster.follow(stale, on: 2, "--replace --yes")
        #expect(joined.contains("Start the master as root"), "\(joined)")
        #expect(joined.contains("10.99.0.3 runs no master now") && !joined.contains("10.99.0.2 runs"), "\(joined)")
        cluster.start(2)
        #expect(cluster.hasVoters(2), "\(cluster.log(2))")
        let doctor = cluster.tern(1, "doctor @")
        #expect(doctor.contains("ok      master m1"), "\(doctor)")
        #expect(doctor.contains("there are two: the cluster stops when either fails"))
    }
}
