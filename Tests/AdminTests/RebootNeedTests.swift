// What tells that a machine needs a reboot, on a folder that stands for its root.
import Foundation
import Machine
import Testing

struct RebootNeedTests {
    @Test(arguments: [
        ("boot/config-6.1.0-9", "", 0, false), ("run/reboot-required", "", 0, true),
        ("boot/vmlinuz-6.1.0-9", "", 0, true),
        ("boot/vmlinuz-6.1.0-9", "", 9_000_000_000, false),
        ("proc/self/maps", "7f00-7f10 r-xp 00026000 fe:01 12 /usr/lib/x86_64-linux-gnu/libc.so.6 (deleted)\n", 0, true),
        ("proc/self/maps", "7f00-7f10 r-xp 00026000 fe:01 12 /usr/bin/tern (deleted)\n", 0, false)
    ])
    func `a marker, a kernel from after the boot or a replaced C library needs a reboot`(
        file: String, text: String, bootedAt: Int, isNeeded: Bool
    ) throws {
        let root = NSTemporaryDirectory() + "tern-need-\(UUID())"
        for folder in ["boot", "run", "proc/self"] {
            try FileManager.default.createDirectory(atPath: "\(root)/\(folder)", withIntermediateDirectories: true)
        }
        try "".write(toFile: "\(root)/proc/self/maps", atomically: false, encoding: .utf8)
        try text.write(toFile: "\(root)/\(file)", atomically: false, encoding: .utf8)
        #expect(try RebootNeed(root: root).exists(bootedAt: bootedAt) == isNeeded)
        try FileManager.default.removeItem(atPath: root)
    }
}
