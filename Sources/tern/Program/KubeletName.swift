// Names a worker's process `kubelet` in its command line, for example `/usr/bin/tern/kubelet worker --name w1`.
// Installers of storage drivers, such as Longhorn's, search a node's processes for that name to learn the kubelet's root
// directory. They assume /var/lib/kubelet if the process has no `--root-dir`, which is right for a worker.

package enum KubeletName {
    private static let suffix: String = "/kubelet"

    /// The program as it was started, before the process took the name.
    package static var program: String {
        let first: String = CommandLine.arguments.first ?? executablePath()
        return first.hasSuffix(suffix) ? String(first.dropLast(suffix.count)) : first
    }

    /// Starts the program again under the name, in the same process. Returns if the process has the name already.
    package static func take() throws(CommandFailure) {
        guard CommandLine.arguments.first == program else { return }
        throw replaceProcess(with: [program] + CommandLine.arguments.dropFirst(), named: program + suffix)
    }
}
