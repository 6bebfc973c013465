import Health
import Testing

@Suite struct StoreQuotaTests {
    @Test(arguments: [(50, 16), (200, 34), (1024, 240), (8256, 2048), (65536, 2048)] as [(Int64, Int64)])
    func `the quota follows the memory within its bounds`(memory: Int64, quota: Int64) {
        #expect(StoreQuota(chosenBytes: nil, memoryBytes: memory << 20).bytes == quota << 20)
    }

    @Test(
        arguments: [(100, 0, 100), (-5, 0, 16), (100, 150, 150), (100, 900, 240), (900, 0, 240)]
            as [(Int64, Int64, Int64)])
    func `a small disk lowers only a default quota, and not below its floor`(disk: Int64, floor: Int64, own: Int64) {
        var derived = StoreQuota(chosenBytes: nil, memoryBytes: 1 << 30)
        var chosen = StoreQuota(chosenBytes: 500 << 20, memoryBytes: 1 << 30)
        derived.fit(diskQuotaBytes: disk << 20, floorBytes: floor << 20)
        chosen.fit(diskQuotaBytes: disk << 20, floorBytes: floor << 20)
        #expect(derived.bytes == own << 20 && chosen.bytes == 500 << 20)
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
