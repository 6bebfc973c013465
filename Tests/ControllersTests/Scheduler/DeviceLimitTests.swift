// Extreme numbers in ResourceClaims: the scheduler neither traps nor allocates more than a device has.
import API
import Scheduler
import Testing

@Suite struct DeviceLimitTests {
    private func request(_ name: String, count: Int64) -> JSON {
        ["name": .string(name), "exactly": ["deviceClassName": "gpu", "count": .int(count)]]
    }

    @Test func `device counts whose sum overflows are reported as too many`() {
        var bench = DeviceBench()
        bench.offer("w1", [["name": "a"]])
        bench.claim("c", devices: ["requests": [request("one", count: .max), request("two", count: .max)]])
        let attempt = bench.decide("p", "c")
        var text = ""
        if case .fail(let message)? = attempt?.decision { text = message }
        #expect(text.contains("exceeds the claim limit of 32"))
    }

    @Test func `an alternative with the largest count is skipped`() {
        var bench = DeviceBench()
        bench.offer("w1", [["name": "a"], ["name": "b"]])
        let huge: JSON = ["name": "huge", "deviceClassName": "gpu", "count": .int(Int64.max)]
        let small: JSON = ["name": "small", "deviceClassName": "gpu", "count": 1]
        let alternatives: JSON = ["name": "two", "firstAvailable": [huge, small]]
        bench.claim("c", devices: ["requests": [request("one", count: 1), alternatives]])
        let devices = bench.devices("p", "c")
        #expect(devices == [["a", "b"]])
    }

    @Test func `a capacity request that overflows when it is rounded up gets no device`() {
        var bench = DeviceBench()
        let policy: JSON = ["default": "1Gi", "validRange": ["min": "1Gi", "step": "1Gi"]]
        let memory: JSON = ["value": "8Gi", "requestPolicy": policy]
        bench.offer("w1", [["name": "a", "allowMultipleAllocations": true, "capacity": ["memory": memory]]])
        bench.claim("c", ["capacity": ["requests": ["memory": "9223372036854775807"]]])
        let devices = bench.devices("p", "c")
        #expect(devices == nil)
    }

    @Test func `claims for all devices count with the most devices against the depth of the search`() {
        var bench = DeviceBench()
        bench.claim("c", ["allocationMode": "All", "count": .null])
        let entries = (0..<256).map { ["name": .string("c\($0)"), "resourceClaimName": "c"] as JSON }
        bench.core.apply(pod: SchedulingPod(pod("p", spec: ["resourceClaims": .array(entries)])), now: 0)
        var chance = NoChance()
        let attempt = bench.core.next(now: 0, using: &chance)
        var text = ""
        if case .refuse(let message, _)? = attempt?.decision { text = message }
        #expect(text.contains("more than 512 requests"))
    }

    @Test func `claims without requests count against the depth of the search`() {
        var bench = DeviceBench()
        bench.claim("c", devices: ["requests": []])
        let entries = (0..<1000).map { ["name": .string("c\($0)"), "resourceClaimName": "c"] as JSON }
        bench.core.apply(pod: SchedulingPod(pod("p", spec: ["resourceClaims": .array(entries)])), now: 0)
        var chance = NoChance()
        let attempt = bench.core.next(now: 0, using: &chance)
        var text = ""
        if case .refuse(let message, _)? = attempt?.decision { text = message }
        #expect(text.contains("more than 512 requests"))
    }
}
