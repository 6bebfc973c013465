// Gives the free memory of a large heap back to the system, in short steps. `malloc_trim` holds an arena's lock until
// it has released all free pages, which stops every thread that allocates, the store's heartbeats included. So this
// allocates the free blocks, releases their pages without any lock, and frees the blocks again.
import Glibc
import NodeHost
import System

package enum HeapRelease {
    /// The large blocks come first, because each block keeps the page with malloc's header. All sizes are below the
    /// one from which malloc maps a block separately.
    private static let blockSizes: [Int] = [1 << 20, 120 << 10, 16 << 10]
    /// Further blocks of one size wait for the next round.
    private static let blocksMax: Int = 1 << 16
    /// A thread allocates from one arena, and malloc gives its arenas to new threads in turn. Tern sets two arenas.
    private static let threadCount: Int = 4

    /// Releases the free pages of all arenas.
    package static func run() async {
        for _ in 0..<threadCount {
            await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
                func release() {
                    releaseOwnArena()
                    continuation.resume()
                }
                // Without a new thread, at least the arena of this one is released.
                if OwnThread.start(release) != 0 { release() }
            }
        }
    }

    /// Releases the free pages of the calling thread's arena.
    package static func releaseOwnArena() {
        var held: [UnsafeMutableRawPointer] = []
        held.reserveCapacity(blockSizes.count * blocksMax)
        defer { for block in held { free(block) } }
        for size in blockSizes {
            guard let mapped = ProcessMemory.pages?.mapped else { return }
            // The address space grows once no free block of this size is left.
            for _ in 0..<blocksMax {
                guard let block = malloc(size) else { return }
                held.append(block)
                releasePages(of: block, size: size)
                guard let pages = ProcessMemory.pages, pages.mapped <= mapped else { break }
            }
        }
    }

    /// Releases the whole pages within the block. They read as zeros when they are next used.
    private static func releasePages(of block: UnsafeMutableRawPointer, size: Int) {
        let page: Int = Int(getpagesize())
        let offset: Int = (page - Int(bitPattern: block) % page) % page
        if size - offset >= page { madvise(block + offset, (size - offset) / page * page, Int32(MADV_DONTNEED)) }
    }
}
