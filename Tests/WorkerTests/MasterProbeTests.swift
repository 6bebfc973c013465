// The balancer's reading of a master's answer to its health check.
import NetBalancer
import NodeSetup
import Testing

struct MasterProbeTests {
    @Test func `only a master that says that it hears no leader counts as cut off`() {
        #expect(MasterProbe.health(status: 200) { ["tern-leader": "none"][$0] } == .cutOff)
        #expect(MasterProbe.health(status: 200) { ["tern-leader": "none", "retry-after": "1"][$0] } == .cutOff)
        #expect(MasterProbe.health(status: 200) { ["tern-leader": "known"][$0] } == .healthy)
        // An answer without the header, and a master whose RBAC roles do not exist yet.
        #expect(MasterProbe.health(status: 200) { _ in nil } == .healthy)
        #expect(MasterProbe.health(status: 403) { _ in nil } == .healthy)
    }

    @Test func `a master that has not joined its cluster, or cannot answer, is not healthy`() {
        #expect(MasterProbe.health(status: 200) { ["retry-after": "1"][$0] } == .failed)
        #expect(MasterProbe.health(status: 503) { ["tern-leader": "none"][$0] } == .failed)
    }
}
