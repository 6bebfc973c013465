// The limit at which a disk counts as nearly full.
import KVDisk
import Testing

private let mega = 1 << 20

@Test(arguments: [(64, 3), (1_000, 50), (5_120, 256), (1_000_000, 256)])
func `the limit is a twentieth of the file system, at most 256 MiB`(total: Int, mark: Int) {
    let space = DiskSpace(freeBytes: 0, totalBytes: total * mega)
    #expect(DiskSpaceMonitor(0).bytesMin(of: space) / mega == mark)
    #expect(DiskSpaceMonitor(7 * mega).bytesMin(of: space) == 7 * mega)
}

@Test func `low space is reported once, and its end only a quarter above the limit`() {
    var room = DiskSpaceMonitor(100)
    var told: [Int] = []
    for free in [101, 100, 99, 100, 50, 101, 124, 125, 101, 100, 99, 99] {
        if room.update(DiskSpace(freeBytes: free, totalBytes: 1000), reusableBytes: 0) { told.append(free) }
    }
    #expect(told == [99, 125, 99])
}

@Test func `free pages of the database count as free, and changes that it lacks as used`() {
    var room = DiskSpaceMonitor(100)
    var changes: [Int] = []
    for (free, reusable, unwritten) in [(60, 45, 0), (0, 1000, 0), (500, 0, 401), (74, 50, 0), (75, 50, 0)] {
        let space = DiskSpace(freeBytes: free, totalBytes: 1000)
        if room.update(space, reusableBytes: reusable, unwrittenBytes: unwritten) { changes.append(free) }
        #expect(room.isTight)
    }
    #expect(changes == [500, 75])
}

@Test func `a negative setting means no limit, and extreme sizes do not overflow`() {
    var none = DiskSpaceMonitor(-1), most = DiskSpaceMonitor(.max)
    let isNoneChanged = none.update(DiskSpace(freeBytes: 0, totalBytes: 0), reusableBytes: 0)
    #expect(!isNoneChanged)
    let isChanged = most.update(DiskSpace(freeBytes: .max - 1, totalBytes: .max), reusableBytes: 0)
    #expect(isChanged && most.isLow)
    let isChangedAgain = most.update(DiskSpace(freeBytes: .max, totalBytes: .max), reusableBytes: .max)
    #expect(!isChangedAgain || !most.isLow)
}
