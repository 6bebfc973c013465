// A pod's status tells a container that vanished with its machine from one that has crashed.
import API
import Controllers
import Testing

struct PodLossTests {
    private static let unreadySince = "2026-01-01T00:10:00Z"
    private static let vanished: JSON = ["terminated": ["exitCode": 255, "reason": "Unknown"]]
    private static let crashed: JSON = ["terminated": ["exitCode": 1, "reason": "Error"]]
    private static let waiting: JSON = ["waiting": ["reason": "ContainerCreating"]]

    private func lostAt(_ state: JSON, last: JSON, ready: JSON = "False") -> Int64? {
        let condition: JSON = ["type": "Ready", "status": ready, "lastTransitionTime": .string(Self.unreadySince)]
        let status: JSON = ["conditions": [condition], "containerStatuses": [["state": state, "lastState": last]]]
        return PodView(["metadata": ["name": "web"], "status": status]).lostAt
    }

    @Test func `a pod is lost from its report until it is ready again`() throws {
        let since = try #require(Timestamp.milliseconds(Self.unreadySince))
        let running: JSON = ["running": ["startedAt": "2026-01-01T00:10:08Z"]]
        #expect(lostAt(Self.vanished, last: [:]) == since)
        #expect(lostAt(Self.waiting, last: Self.vanished) == since)
        #expect(lostAt(running, last: Self.vanished) == since)
        #expect(lostAt(running, last: Self.vanished, ready: "True") == nil)
    }

    @Test func `a crash or a failing probe after an old reboot is no loss`() {
        #expect(lostAt(Self.crashed, last: Self.vanished) == nil)
        #expect(lostAt(Self.waiting, last: Self.crashed) == nil)
        #expect(lostAt(["running": ["startedAt": "2026-01-01T00:01:00Z"]], last: Self.vanished) == nil)
    }
}
