// Tells an operator how to get missing programs. Tern knows only Debian's names of their packages.
import System

package enum PackageAdvice {
    /// The command that installs these Debian packages, or a sentence on a machine that has no apt-get.
    package static func install(_ packages: [String], hasApt: Bool = Subprocess.find("apt-get") != nil) -> String {
        let names = packages.joined(separator: " ")
        return hasApt ? "apt-get install \(names)" : "install this system's packages for what Debian calls \(names)"
    }
}
