import Health
import Testing

@Suite struct StoreQuotaTests {
    @Test(arguments: [(50, 16), (200, 34), (1024, 240), (8256, 2048), (65536, 2048)] as [(Int64, Int64)])
    func `the quota follows the memory within its bounds`(memory: Int64, quota: Int64) {
        #expect(StoreQuota(chosenBytes: nil, memoryBytes: memory << 20).bytes == quota << 20)
    }

    @Test func `the smallest member decides, also while it is silent, until it is removed`() {
        var quota = StoreQuota(chosenBytes: 900, memoryBytes: 1)
        quota.hear(["m2": 500, "m3": nil])
        #expect(quota.bytes == 500 && quota.ownBytes == 900)
        quota.hear(["m2": nil, "m3": 700])
        #expect(quota.bytes == 500)
        quota.hear(["m3": 0])
        #expect(quota.bytes == 700)
    }
}
