// A newcomer's first cluster, with whatever rights the newcomer has. These tests need no program but `tern`.
import API
import APIClient
import Logging
import NIOCore
import NIOPosix
import NetPKI
import System
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"), .timeLimit(.minutes(10)))
struct FirstClusterTests {
    struct Newcomer {
        let folder = Shell.temporaryDirectory()
        /// The words before `tern` that take rights away.
        var prefix = ""

        func attempt(_ words: String) -> String { Shell.run("cd \(folder); \(prefix) ./tern \(words)") }

        @discardableResult func tern(_ words: String) throws -> String {
            let output = attempt(words)
            try #require(!output.contains("[exit "), "\(words): \(Shell.run("tail \(folder)/.tern/log/*"))")
            return output
        }

        func withCluster(_ flags: String, _ body: (String, RESTClient) async throws -> Void) async throws {
            // Another user may not be able to reach the build's folder.
            _ = Shell.run("chmod 777 \(folder); install -m 755 \(TernProgram.command) \(folder)/tern")
            defer {
                #expect(attempt("down --remove --yes") == "")
                #expect(Shell.run("ls -l /proc/[0-9]*/exe 2>&1 | grep \(folder)") == "[exit 1]\n")
                Shell.remove(folder)
            }
            let output = try tern("up \(flags)")
            func file(_ name: String) throws -> String { try Files.text("\(folder)/.tern/\(name)") }
            let identity = try TLSIdentity(certificatePEM: try file("pki/admin.crt"), keyPEM: try file("pki/admin.key"))
            let server = try #require(try file("kubeconfig").firstMatch(of: /server: (\S+)/)).1
            let client = try RESTClient(
                RESTClientConfiguration(
                    servers: [String(server)],
                    tls: try ClientTLS(trustRootsPEM: try file("pki/ca.crt"), identity: identity)),
                group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
            try await body(output, client)
            await client.shutdown()
        }

        /// Returns the master that the fault has hit, once a write has succeeded without it.
        func survive(_ fault: String, _ client: RESTClient) async throws -> String {
            let leader = try await eventualValue("a leader") { attempt("leader").wholeMatch(of: /(m\d)\n/)?.1 }
            try tern("\(fault) \(leader)")
            var last = ""
            try await eventually("a write after the \(fault): \(last)") {
                do {
                    _ = try await client.create(.configMaps, namespace: "default", ["metadata": ["generateName": "a"]])
                    return true
                } catch { last = "\(error)" }
                return false
            }
            return String(leader)
        }

        func runPod(_ client: RESTClient) async throws {
            let container: JSON = [
                "name": "web", "image": "tern.local/web:1",
                "readinessProbe": ["httpGet": ["port": 8080], "periodSeconds": 1]
            ]
            let spec: JSON = ["containers": [container]]
            var last = ""
            try await eventually("the pod answers: \(last)") {
                do {
                    let pods = try await client.list(.pods, namespace: "default", ListOptions()).items
                    if let pod = pods.first { return pod["status", "containerStatuses"]?[0]?["ready"] == true }
                    _ = try await client.create(
                        .pods, namespace: "default", ["metadata": ["name": "web"], "spec": spec])
                } catch { last = "\(error)" }
                return false
            }
        }
    }

    @Test func `masters on loopback survive a killed and a frozen leader, and keep their data`() async throws {
        let user = Newcomer()
        try await user.withCluster("--loopback") { output, client in
            #expect(output.contains("containers need root"))
            let verdict = VerdictSteps(folder: user.folder, client: client)
            try await verdict.checkRightsAndAcceptance()
            try GrammarSteps(folder: user.folder).checkReports()
            GrammarSteps(folder: user.folder).checkDryRunsAndRepeats()
            for (fault, remedy) in [("kill", "start"), ("pause", "resume")] {
                let master = try await user.survive(fault, client)
                #expect(user.attempt("doctor").contains("-> tern \(remedy) \(master)"))
                if fault == "kill" { try await verdict.checkDeath(of: master) }
                try user.tern("\(remedy) \(master)")
                try await eventually(user.attempt("doctor")) { user.attempt("doctor --quiet").isEmpty }
            }
            // The drill's first look misses m2. It asks for a confirmation once all its conditions are met.
            try user.tern("kill m2")
            let drill = user.attempt("drill </dev/null & sleep 1; ./tern start m2; wait")
            #expect(drill.contains("not confirmed"), "\(drill)")
            #expect(user.attempt("isolate m1").contains("'tern pause m1'"))
            #expect(user.attempt("up --masters 5").contains("--masters 3"))
            for master in ["m1", "m2", "m3"] { try user.tern("kill \(master)") }
            #expect(user.attempt("status").hasSuffix("[exit 1]\n"))
            #expect(!user.attempt("doctor").contains("systemctl"))
            try user.tern("up")
            try user.tern("pause m2")
            try user.tern("up")
            #expect(!user.attempt("doctor").contains("tern resume"))
            try user.tern("down")
            let moved = Shell.run("cd \(user.folder); mkdir new; cp -a .tern new; cd new; ../tern up")
            #expect(moved.contains("was made in \(user.folder),"), "\(moved)")
            try user.tern("up")
            #expect(Shell.run("cd \(user.folder); cp -a .tern/run new/.tern; cd new; ../tern down --remove -y") == "")
            try await eventually("both writes") {
                do {
                    return try await client.list(.configMaps, namespace: "default", ListOptions()).items.count {
                        $0.name.hasPrefix("a")
                    } >= 2
                } catch { return false }
            }
        }
    }

    @Test(
        .enabled(if: Abilities.canMakeHosts, "needs root with all its rights, to give them up"),
        arguments: [
            "--reuid 65534 --regid 65534 --clear-groups", "--bounding-set -sys_admin,-net_admin --inh-caps -all"
        ])
    func `without the right to make namespaces, tern up says so and starts masters that fail over`(
        _ rights: String
    )
        async throws
    {
        let user = Newcomer(prefix: "setpriv \(rights)")
        try await user.withCluster("") { output, client in
            #expect(output.prefix { $0 != "\n" }.contains("Workers cannot run here"))
            _ = try await user.survive("kill", client)
        }
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root and namespaces"))
    func `a pod starts after the leader was killed`() async throws {
        let user = Newcomer()
        try await user.withCluster("--workers 1") { output, client in
            #expect(!output.contains("an earlier program"))
            _ = try await user.survive("kill", client)
            try await user.runPod(client)
        }
    }

    @Test func `a master names a port that is taken, and its store serves on another one`() async throws {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let (taken, free) = (FreePort.take(), FreePort.take())
        let holder = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .bind(host: "127.0.0.1", port: taken).get()
        defer { holder.close(promise: nil) }
        let master =
            "\(TernProgram.command) master --name m1 --data-dir \(folder) --advertise-address 127.0.0.1 "
            + "--bind-address 127.0.0.1 --initial-cluster m1=https://127.0.0.1:\(FreePort.take()) "
            + "--secure-port \(FreePort.take()) --controller-manager-port 0 --scheduler-port 0 --store-port"
        let refusal = Shell.run("timeout 60 \(master) \(taken)")
        #expect(
            refusal.contains("port \(taken) is taken by ternPackage") && refusal.contains("with --store-port"),
            "\(refusal)")
        let running = ChildProcess("exec \(master) \(free)", in: folder)
        defer { running.end() }
        let store = "--endpoint https://127.0.0.1:\(free) --pki-dir \(folder)/pki"
        #expect(Shell.succeeds("\(TernProgram.command) member list \(store) | grep voter"), "\(running.log)")
    }
}
