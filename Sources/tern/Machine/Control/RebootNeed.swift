// Whether only a reboot completes this machine's updates. Ubuntu's packages leave a marker, but Debian's do not, so the
// kernels and this process's libraries are looked at too.
import System

package struct RebootNeed {
    private let root: String

    package init(root: String = "") { self.root = root }

    /// `bootedAt` is in seconds since 1970.
    package func exists(bootedAt: Int = Int((Clock.now() - Clock.sinceBoot()) / 1_000_000_000)) throws -> Bool {
        try Files.exists("\(root)/run/reboot-required") || hasKernel(since: bootedAt) || hasReplacedCLibrary()
    }

    /// Versions are not compared: a machine that is set to boot an older kernel would then reboot every night.
    private func hasKernel(since bootedAt: Int) throws -> Bool {
        let kernels = Files.names(in: "\(root)/boot").filter { $0.hasPrefix("vmlinuz-") }.map { "\(root)/boot/\($0)" }
        // The inode's time counts, because a package sets the time of the last modification to that of its build.
        return try !kernels.isEmpty && !Subprocess.run(["find"] + kernels + ["-newerct", "@\(bootedAt)"]).isEmpty
    }

    private func hasReplacedCLibrary() throws -> Bool {
        try Files.text("\(root)/proc/self/maps").split(separator: "\n").contains { line in
            line.hasSuffix(" (deleted)") && line.split(separator: "/").last?.hasPrefix("libc.so") == true
        }
    }
}
