// Pods of a new cluster cannot use harmful system calls, start any number of processes, or reach programs that listen on
// this machine alone.
import API
import Testing

extension ClusterTests {
    @Test func `pods begin with the runtime's seccomp profile and a limit of processes`() throws {
        let cluster = try cluster()
        try cluster.kubectl("run", "limited", "--image=tern.local/tools:1")
        try cluster.kubectl("wait", "--for=condition=Ready", "pod/limited", "--timeout=60s")
        let status = try cluster.kubectl("exec", "limited", "--", "cat", "/proc/self/status")
        #expect(status.contains("Seccomp:\t2"), "\(status)")
        #expect(try cluster.kubectl("exec", "limited", "--", "cat", "/proc/interrupts").isEmpty)
        let pod = try cluster.json("pod", "limited")
        let find = "find /sys/fs/cgroup -path '*/pod\(pod.uid)/pids.max' -exec cat {} +"
        let node = try #require(pod["spec", "nodeName"]?.string)
        #expect(try cluster.tern("host", node, "--", "sh", "-c", find) == "8192\n")
        try cluster.kubectl("delete", "pod", "limited", "--grace-period=1")
    }

    /// The gateway's own port is such a program.
    @Test(arguments: ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"])
    func `the gateway's proxy leads to no program that listens on this machine alone`(_ host: String) throws {
        let cluster = try cluster()
        let server = try cluster.kubectl("config", "view", "--output=jsonpath={.clusters[0].cluster.server}")
        let port = try #require(server.split(separator: ":").last)
        let ask = """
            exec 3<>/dev/tcp/10.89.0.1/3128
            printf 'CONNECT \(host):\(port) HTTP/1.1\\r\\n\\r\\n' >&3
            head -1 <&3
            """
        #expect(try cluster.tern("host", "w1", "--", "bash", "-c", ask) == "HTTP/1.1 403 Forbidden\r\n")
    }
}
