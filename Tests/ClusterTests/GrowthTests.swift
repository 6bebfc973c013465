// Runs Tests/System/twin/growth.py: one seed in `make test`, and a fifth of `TIMES` in `make fuzz`.
import Glibc
import System
import Testing

extension ClusterTests {
    @Test func `objects that grow in one namespace leave the others working`() throws {
        let cluster = try cluster()
        // The quick build reads JSON nine times slower, so that the largest objects make its masters miss probes.
        let size = try cluster.tern("version").contains("quick build") ? ["--bytes-max", "130000"] : []
        for seed in 1...max(1, (getenv("TIMES").flatMap { Int(String(cString: $0)) } ?? 1) / 5) {
            let python: [String] = ["env", "PYTHONPATH=\(TestCluster.clients)/../../..", "python3", "-B"]
            let result = try cluster.attempt(
                program: python + ["-m", "Tests.System.twin.growth", "--seed", "\(seed)"] + size, timeoutSeconds: 540)
            try #require(result.status == 0, "\(result.output)")
        }
    }
}
