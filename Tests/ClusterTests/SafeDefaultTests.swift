// One master of the real program, without systemd: what it gives and refuses when no option says otherwise.
import System
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct SafeDefaultTests {
    private let cluster = InstalledCluster()

    private func found(_ flags: String = "") async throws {
        let command = "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1 \(flags)"
        _ = cluster.tern(1, command)
        cluster.start(1)
        try #require(cluster.tern(1, command).contains("The master is ready"), "\(cluster.log(1))")
    }

    /// Returns the command's messages. The kubeconfig is in the file `name`.
    private func grant(_ words: String, as name: String) -> String {
        let command = "\(TernProgram.command) kubeconfig \(words) \(cluster.places(1))"
        return Shell.run("\(cluster.inside(command)) 2>&1 >\(cluster.folder)/\(name)")
    }

    private func kubectl(_ words: String, as name: String) -> String {
        cluster.run("kubectl --kubeconfig \(cluster.folder)/\(name) \(words)")
    }

    @Test func `a kubeconfig for a namespace gives that namespace, until it is revoked or expires`() async throws {
        defer { cluster.remove() }
        try await found()
        #expect(grant("--user ann", as: "none").contains("--user needs rights"))
        #expect(grant("--user ann --namespace shop", as: "first").contains("delete rolebinding tern:access:ann"))
        #expect(kubectl("run web --image web", as: "first").contains("created"))
        #expect(kubectl("auth can-i list pods.metrics.k8s.io", as: "first").hasSuffix("yes\n"))
        let root = #"{"spec":{"volumes":[{"name":"root","hostPath":{"path":"/"}}]}}"#
        for options in ["--privileged", "--overrides '\(root)'", #"--overrides '{"spec":{"hostPID":true}}'"#] {
            #expect(kubectl("run out --image web \(options)", as: "first").contains("violates PodSecurity"))
        }
        for words in [
            "label namespace shop pod-security.kubernetes.io/enforce-", "-n kube-system get secrets", "get nodes",
            "create rolebinding more --clusterrole admin --serviceaccount shop:default",
            "--as system:serviceaccount:shop:default get nodes"
        ] { #expect(kubectl(words, as: "first").contains("forbidden"), "\(words)") }

        #expect(cluster.run("kubectl -n shop delete rolebinding tern:access:ann").contains("deleted"))
        #expect(kubectl("get pods", as: "first").contains("forbidden"))
        _ = grant("--user ann --namespace shop --ttl 1h", as: "second")
        #expect(kubectl("get pods", as: "second").contains("web") && kubectl("get pods", as: "first").contains("forb"))
        _ = grant("--user bob --namespace shop --ttl 1s", as: "short")
        try await eventually("the certificate expires") {
            kubectl("get pods", as: "short").contains("must be logged in")
        }

        for (setup, reason) in [
            ("-n NS run old --image web --privileged", "existing pods in namespace"),
            ("label namespace NS pod-security.kubernetes.io/enforce=privileged", "allows privileged pods"),
            ("create clusterrolebinding NS --clusterrole view --serviceaccount NS:default", "rights elsewhere"),
            (
                "-n NS create rolebinding all --clusterrole cluster-admin --serviceaccount NS:ci",
                "switch Pod Security off"
            ),
            ("-n NS create rolebinding ci --clusterrole admin --serviceaccount NS:ci", "may grant rights"),
            ("create clusterrolebinding NS --clusterrole view --group system:serviceaccounts", "rights elsewhere")
        ] {
            let name = "open-\(reason.count)-\(setup.count)"
            _ = cluster.run("kubectl create namespace \(name)")
            try await eventually(setup) {
                !cluster.run("kubectl \(setup.replacing("NS", with: name))").contains("Error")
            }
            let answer = grant("--user eve --namespace \(name)", as: "none")
            #expect(answer.contains(reason), "\(answer)")
        }
        #expect(grant("--user eve --namespace kube-system", as: "none").contains("controls the cluster"))
        #expect(!cluster.run("kubectl get rolebindings -A").contains("tern:access:eve"))
    }

    @Test func `no namespace is given where Pod Security is off`() async throws {
        defer { cluster.remove() }
        try await found("--disable-admission-plugins PodSecurity")
        #expect(grant("--user ann --namespace shop", as: "none").contains("do not enforce Pod Security"))
        #expect(!cluster.run("kubectl get rolebindings -A").contains("tern:access"))
    }

    @Test func `the only master does not start empty, whatever is left of its store, and a backup brings it back`()
        async throws
    {
        defer { cluster.remove() }
        try await found()
        _ = cluster.run("kubectl create configmap kept")
        let saved = cluster.tern(1, "backup \(cluster.folder)/backups @")
        let file = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        let store = "\(cluster.folder)/1/data/store"
        let record = "\(cluster.folder)/1/data/pki/cluster"
        try await eventually("it has recorded its members", logs: cluster.folder) { Files.exists(record) }
        for loss in [
            "rm -r raft.* state.sqlite*", "find . -type f -exec truncate -s 0 {} +",
            // A master that is killed in its first seconds has no such record.
            "mv \(record) \(record).away", "mv \(record).away \(record) && rm -rf ./*"
        ] {
            cluster.stop(1, "KILL")
            #expect(Shell.run("cd \(store) && \(loss) && rm \(cluster.folder)/m1.log") == "")
            cluster.start(1)
            try await eventually("it refuses after: \(loss)", logs: cluster.folder) {
                cluster.log(1).contains("restore a backup")
            }
            #expect(cluster.log(1).contains("tern remove m1 --local"))
        }
        cluster.stop(1, "KILL")
        #expect(cluster.tern(1, "restore \(file) --yes @").contains("revision"))
        cluster.start(1)
        try await eventually("the objects are back", logs: cluster.folder) {
            cluster.run("kubectl get configmaps").contains("kept")
        }
    }

    @Test(.enabled(if: Shell.find("rclone") != nil && Shell.find("age") != nil, "needs rclone and age"))
    func `a credential in rclone's message reaches only the master's log`() async throws {
        defer { cluster.remove() }
        try await found()
        let folder = cluster.folder
        let remotes = "[near]\ntype = local\n[far]\ntype = webdav\nurl = http://127.0.0.1:9/needle-of-a-password\n"
        try Files.write(remotes, to: "\(folder)/rclone")
        _ = Shell.run("age-keygen -o \(folder)/key")
        let options = "--rclone-config \(folder)/rclone --recipient $(age-keygen -y \(folder)/key) @"
        let trial = cluster.tern(1, "offsite enable far:backups \(options)")
        #expect(trial.contains("the remote refuses the connection") && !trial.contains("needle"), "\(trial)")
        #expect(cluster.log(1).contains("needle"))

        #expect(cluster.tern(1, "offsite enable near:\(folder)/near \(options)").contains("read it back"))
        try Files.makeDirectory("\(folder)/bin")
        try Files.write("#!/bin/sh\necho sig=needle; exit 7\n", to: "\(folder)/bin/rclone", mode: 0o755)
        #expect(cluster.tern(1, "offsite run @").contains("sig=needle"))
        let status = cluster.run("kubectl get --raw /tern/status")
        #expect(status.contains("it ended with status 7") && !status.contains("needle"), "\(status)")
    }

    @Test(.enabled(if: Shell.find("rclone") != nil && Shell.find("age") != nil, "needs rclone and age"))
    func `a local backup is encrypted once the operator has given a key, and that key alone opens it`() async throws {
        defer { cluster.remove() }
        try await found()
        let folder = cluster.folder, backup = "backup \(folder)/backups --keep 1 @"
        let files = "stat -c '%a %n' $(find \(folder)/backups -mindepth 1)"
        _ = Shell.run("cd \(folder); age-keygen -o key; age-keygen -o other; printf '[far]\\ntype = local\\n' >rclone")
        #expect(cluster.run("kubectl create secret generic kept --from-literal=a=b").contains("created"))
        _ = cluster.tern(1, backup)
        #expect(Shell.run(files).wholeMatch(of: /600 \S+\.tar\.gz\n/) != nil)
        let options = "--rclone-config \(folder)/rclone --recipient $(age-keygen -y \(folder)/key) @"
        let enabled = cluster.tern(1, "offsite enable far:\(folder)/far \(options)")
        try #require(enabled.contains("read it back"), "\(enabled)")
        #expect(enabled.contains("give it a lifecycle rule"))

        let saved = cluster.tern(1, backup), listing = Shell.run(files)
        let file = try #require(listing.wholeMatch(of: /600 (\S+\.tar\.gz\.age)\n/), "\(saved)\(listing)").output.1
        #expect(cluster.tern(1, "backup list \(folder)/backups @").contains(file))
        try Files.makeDirectory("\(folder)/bin")
        try Files.write("#!/bin/sh\nexit 7\n", to: "\(folder)/bin/age", mode: 0o755)
        #expect(cluster.tern(1, backup).contains("age --encrypt: it ended with status 7"))
        #expect(Shell.run(files) == listing)
        // A local file needs no rclone.
        try Files.rename("\(folder)/bin/age", to: "\(folder)/bin/rclone")

        #expect(cluster.run("kubectl delete secret kept").contains("deleted"))
        let undelete = "undelete secret/kept --from \(file) @"
        #expect(cluster.tern(1, undelete).contains("is encrypted, and needs the private key"))
        let undeleted = cluster.tern(1, "\(undelete) --identity-file \(folder)/key")
        #expect(cluster.run("kubectl get secret kept -o jsonpath={.data.a}") == "Yg==", "\(undeleted)")

        cluster.stop(1, "KILL")
        _ = Shell.run("cd \(folder); rm -r 1 far; mv \(file) renamed")
        let restore = "restore \(folder)/renamed --yes @"
        #expect(cluster.tern(1, restore).contains("is encrypted, and needs the private key"))
        #expect(cluster.tern(1, "\(restore) --identity-file \(folder)/other").contains("key does not fit"))
        #expect(cluster.tern(1, "\(restore) --identity-file \(folder)/key").contains("restored"))
        cluster.start(1)
        _ = cluster.tern(1, "init @")
        #expect(cluster.run("kubectl get secret kept -o jsonpath={.data.a}") == "Yg==", "\(cluster.log(1))")
    }

    @Test func `a worker that joins gets the cluster's settings for registries, and wrong ones fail its check`()
        async throws
    {
        defer { cluster.remove() }
        try await found()
        let folder = cluster.folder, worker = "\(cluster.folder)/2/data/worker"
        try Files.write("docker.io: {mirrors: ['https://mirror.example']}", to: "\(folder)/hosts")
        try Files.write(#"{"auths": {"docker.io": {"auth": "dXNlcjpzZWNyZXQ="}}}"#, to: "\(folder)/login")
        let flags = "--registry-config \(folder)/hosts --registry-login-file \(folder)/login"
        let check =
            "config check workers -- --name m2 --data-dir \(worker) --masters 10.99.0.1:6443 --node-ip 10.99.0.2"
        #expect(cluster.tern(2, "\(check) \(flags)") == "")
        #expect(cluster.tern(2, "\(check) --registry-config \(folder)/login").contains("'docker.io' is unknown"))
        try Files.write(#"{"auths": {"docker.io": {}}, "credsStore": "pass"}"#, to: "\(folder)/helper")
        #expect(cluster.tern(2, "\(check) --registry-login-file \(folder)/helper").contains("has no credentials"))
        try Files.write(#"{"auths": {"docker.io": {"auth": "user:secret"}}}"#, to: "\(folder)/plain")
        #expect(cluster.tern(2, "\(check) --registry-login-file \(folder)/plain").contains("in Base64"))
        let keys = "--token abcdef.0123456789abcdef --ca-hash sha256:\(String(repeating: "0", count: 64))"
        let trial = "join 10.99.0.1:6443 \(keys) --name m2 --advertise-address 10.99.0.2 --dry-run @"
        #expect(cluster.tern(2, "\(trial) -- --registry-config \(folder)/login").contains("'docker.io' is unknown"))
        // The cluster keeps flags only for a role that it has. This worker is off.
        let node = """
            apiVersion: v1
            kind: Node
            metadata: {name: w1}
            status: {conditions: [{type: Ready, status: Unknown, reason: NodeStatusUnknown}]}
            """
        try Files.write(node, to: "\(folder)/node")
        #expect(cluster.run("kubectl create -f \(folder)/node").contains("created"))
        let stored = cluster.tern(1, "config set workers @ -- \(flags)")
        try #require(stored.contains("the flags are stored"), "\(stored)")
        #expect(Shell.run("rm \(folder)/hosts \(folder)/login") == "")

        let printed = cluster.tern(1, "init @").split(separator: "\n")
        let join = try #require(printed.last { $0.hasPrefix("  tern join ") }).dropFirst("  tern ".count)
        let joined = cluster.tern(2, "\(join) --name m2 --advertise-address 10.99.0.2 @")
        let copies = Shell.run("cat \(worker)/cluster-flags/*/*-hosts \(worker)/cluster-flags/*/*-login")
        #expect(copies.contains("https://mirror.example") && copies.contains("dXNlcjpzZWNyZXQ="), "\(joined)")
    }

    @Test func `a key that is added while prune waits for its answer stays`() async throws {
        defer { cluster.remove() }
        try await found()
        let (tern, places) = ("\(TernProgram.command) encryption", cluster.places(1))
        #expect(cluster.tern(1, "encryption rotate @").contains("added key2"))
        try await eventually("key1 is unused") { cluster.tern(1, "encryption prune --dry-run @").contains("key1") }
        let log = "\(cluster.folder)/question"
        let answer = "until grep -qs Type \(log); do sleep 0.1; done; \(tern) rotate \(places) >&2; echo yes"
        _ = cluster.run("sh -c '(\(answer)) | \(tern) prune \(places) >\(log) 2>&1'")
        // The plan changes once the Secrets have left key2.
        #expect(try Files.text(log).contains(/the plan has changed|removed \S+key1 from/))
        #expect(Shell.run("cat \(cluster.folder)/1/data/pki/encryption*").contains("key3"))
    }

    @Test(.enabled(if: Shell.find("rclone") != nil && Shell.find("age") != nil, "needs rclone and age"))
    func `pruning spares the new backup, and the last ones of another cluster`() async throws {
        defer { cluster.remove() }
        try await found()
        let folder = cluster.folder,
            (past, future) = ("tern-20200101T000000Z.tar.gz.age", "tern-29990101T000000Z.tar.gz")
        let last = "tern-20210101T000000Z.tar.gz"
        _ = Shell.run("cd \(folder); age-keygen -o key; printf '[far]\\ntype = local\\n' >rclone; mkdir near far")
        _ = Shell.run("cd \(folder); touch near/\(past) near/\(last) near/\(future) far/\(past)")
        try Files.makeDirectory("\(folder)/near/.\(last).\(Int32.max)/files")
        let saved = cluster.tern(1, "backup \(folder)/near --keep 1 @")
        #expect(try saved.contains("removed \(past)") && Files.list("\(folder)/near").count == 3, "\(saved)")
        #expect(Files.exists("\(folder)/near/\(last)"))

        let options = "--rclone-config \(folder)/rclone --recipient $(age-keygen -y \(folder)/key) --keep 1 @"
        let mistaken = "offsite enable far:x \(options) --recipient \"$(cat \(folder)/key)\""
        #expect(cluster.tern(1, mistaken).contains("--recipient is the public key"))
        #expect(cluster.tern(1, "offsite enable far:\(folder)/far \(options)").contains("1 backups there stay"))
        try await Task.sleep(for: .seconds(1))
        #expect(cluster.tern(1, "offsite run @").contains("removed tern-"))
        let names = try Files.list("\(folder)/far")
        #expect(names.count == 2 && names.contains(past), "\(names)")
    }

    @Test func `a release fails if the turn has passed on while it asks`() async throws {
        defer { cluster.remove() }
        try await found()
        let (tern, places, log) = ("\(TernProgram.command) turn", cluster.places(1), "\(cluster.folder)/question")
        let take = "\(tern) take m1 --reason work \(places)", release = "\(tern) release --timeout 0 \(places)"
        try await eventually("the turn is taken") { Shell.succeeds(cluster.inside(take)) }
        let answer = "until grep -qs . \(log); do sleep 0.1; done; { \(release) --yes; \(take); } >&2; echo yes"
        _ = cluster.run("sh -c '(\(answer)) | \(release) >\(log) 2>&1'")
        #expect(try Files.text(log).contains("the maintenance lock has passed"))
    }

    @Test func `a new cluster's ranges must not overlap a network of the machine`() {
        defer { cluster.remove() }
        _ = cluster.run("ip addr add 10.244.7.1/24 dev lo")
        let command = "init --name m1 --advertise-address 10.99.0.1 @"
        #expect(cluster.tern(1, command).contains("10.244.0.0/16 overlaps the network 10.244.7.0/24"))
        let pods = "-- --cluster-cidr 172.20.0.0/16"
        #expect(cluster.tern(1, "\(command) \(pods) --service-cluster-ip-range 10.99.0.0/16").contains("overlaps"))
        let routes = ["link add vpn type veth peer far", "link set vpn up", "route add 10.96.8.0/24 dev vpn table 52"]
        #expect((routes + ["route add 10.0.0.0/8 dev vpn"]).map { cluster.run("ip \($0)") }.joined() == "")
        #expect(cluster.tern(1, "\(command) \(pods)").contains("overlaps the network 10.96.8.0/24 of the device vpn"))
        #expect(cluster.run("ip route del 10.96.8.0/24 table 52") == "")
        #expect(cluster.tern(1, "\(command) \(pods) --service-cluster-ip-range 172.20.0.0/20").contains("the Services"))
        #expect(cluster.tern(1, "\(command) \(pods)").contains("This machine is set up"))
    }

    @Test func `a machine with an address of 32 bits joins from the address that reaches the master`() {
        defer { cluster.remove() }
        let network = [
            "link add public type veth peer private", "link set public up", "link set private up",
            "addr add 192.0.2.7/24 dev public", "route add default via 192.0.2.1", "addr add 10.7.0.3/32 dev private",
            "route add 10.7.0.1 dev private", "route add 10.7.0.0/16 via 10.7.0.1"
        ]
        #expect(network.map { cluster.run("ip \($0)") }.joined() == "")
        let keys = "--token abcdef.0123456789abcdef --ca-hash sha256:\(String(repeating: "0", count: 64))"
        let answer = cluster.tern(1, "join 10.7.0.2:6443 \(keys) --name w1 --dry-run @")
        #expect(answer.contains("joins as the worker w1 at 10.7.0.3"), "\(answer)")
    }
}
