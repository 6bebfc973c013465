// What tells that a machine needs a reboot, on a folder that stands for its root.
import Foundation
import Machine
import Testing

struct RebootNeedTests {
    private static let mapping = "7f00-7f10 r-xp 00026000 fe:01 12 /usr/"

    @Test func `a marker, a kernel from after the boot or a replaced C library needs a reboot`() throws {
        #expect(try isNeeded(with: "run/reboot-required"))
        #expect(try isNeeded(with: "boot/vmlinuz-6.1.0-9"))
        #expect(try isNeeded(with: "proc/self/maps", "\(Self.mapping)lib/x86_64-linux-gnu/libc.so.6 (deleted)\n"))
    }

    @Test func `an older kernel, another new file and a replaced program need none`() throws {
        #expect(try !isNeeded(with: "boot/vmlinuz-6.1.0-9", bootedAt: 9_000_000_000))
        #expect(try !isNeeded(with: "boot/config-6.1.0-9"))
        #expect(try !isNeeded(with: "proc/self/maps", "\(Self.mapping)bin/tern (deleted)\n"))
    }

    private func isNeeded(with file: String, _ text: String = "", bootedAt: Int = 0) throws -> Bool {
        let root = NSTemporaryDirectory() + "tern-need-\(UUID())"
        for folder in ["boot", "run", "proc/self"] {
            try FileManager.default.createDirectory(atPath: "\(root)/\(folder)", withIntermediateDirectories: true)
        }
        try "".write(toFile: "\(root)/proc/self/maps", atomically: false, encoding: .utf8)
        try text.write(toFile: "\(root)/\(file)", atomically: false, encoding: .utf8)
        let result = try RebootNeed(root: root).exists(bootedAt: bootedAt)
        try FileManager.default.removeItem(atPath: root)
        return result
    }
}
