// A master that can open no file waits, and goes on when it can again.
import System
import TestSupport
import Testing

@Suite(
    .enabled(
        if: TernProgram.path != nil && Shell.has("kubectl") && Shell.has("prlimit"),
        "needs the program beside the tests, kubectl and prlimit"))
struct DescriptorShortageTests {
    private let folder = Shell.temporaryDirectory()
    private let address = "127.\(Int.random(in: 192..<224)).\(Int.random(in: 0..<256)).1"

    private func script(_ command: String) -> String {
        "cd \(folder) && export KUBECONFIG=\(folder)/config KUBECACHEDIR=\(folder)/cache && \(command)"
    }

    @Test(.timeLimit(.minutes(5))) func `a master whose log needs a new file outlives a lack of descriptors`()
        async throws
    {
        let members = "--initial-cluster m=https://\(address):2380"
        let master = ChildProcess(
            "sh -c 'echo $$ > pid; exec \(TernProgram.command) master --name m --data-dir m --pki-dir pki "
                + "--advertise-address \(address) --bind-address \(address) \(members)'", in: folder, log: "m.log")
        defer {
            master.end("KILL")
            Shell.remove(folder)
        }
        let login = "kubeconfig --pki-dir pki --server https://\(address):6443 --user root --group system:masters"
        try await eventually("the master serves: \(master.log)") {
            Shell.run(script("\(TernProgram.command) \(login) > config && kubectl get serviceaccounts -o name"))
                .contains("/default")
        }
        // One kubectl keeps its connection. It gets the large objects once the first one exists and the limit is set.
        let objects = """
            object() { printf '{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"c%s"},"data":{"x":"%s"}}' \
            $1 "$(head -c $2 /dev/urandom | base64 -w0)"; }
            object 0 40000; while [ -e pid ] && [ ! -e go ]; do sleep 0.1; done
            for i in 1 2 3 4 5 6 7 8 9; do object $i 600000; done
            """
        try Files.write(script("{ \(objects); } | kubectl create --validate=false -f -"), to: folder + "/writer.sh")
        let writer = ChildProcess("sh writer.sh", in: folder, log: "writer.log")
        defer { writer.end("KILL") }
        try await eventually("the first object exists: \(master.log)") { writer.log.contains("c0 created") }
        _ = Shell.run(script("prlimit --pid $(cat pid) --nofile=3:; touch go"))
        try await eventually("the store waits: \(master.log)") {
            master.isGone || master.log.contains("waits for a free file descriptor")
        }
        try #require(!master.isGone, "\(master.log)")
        _ = Shell.run(script("prlimit --pid $(cat pid) --nofile=1024:"))
        try await eventually("the last object exists: \(master.log)") { writer.log.contains("c9 created") }
    }
}
