// The folder for KUBEBUILDER_ASSETS: scripts named etcd and kube-apiserver that start Tern, and a link to kubectl. It
// never replaces a program that it has not written.
import API
import System

package struct AssetFolder: Sendable {
    package enum Program: String, CaseIterable, Sendable {
        case etcd
        case server = "kube-apiserver"
    }

    private static let head: String = "#!/bin/sh\n# Written by 'tern test assets'.\n"
    private static let scriptBytesMax: Int = 64 << 10
    private let path: String

    package init(_ path: String) { self.path = path }

    /// `command` gets the program's name, `--`, and envtest's flags.
    package func write(command: [String]) throws {
        for file in Program.allCases.map({ "\(path)/\($0.rawValue)" }) where try Self.isForeign(file) {
            throw EnvtestError("\(file) exists, and 'tern test assets' did not write it: choose another folder")
        }
        try Files.makeDirectory(path, mode: 0o755)
        for program in Program.allCases {
            try Files.write(Self.script(command, program), to: "\(path)/\(program.rawValue)", mode: 0o755)
        }
    }

    /// Returns whether the folder has a kubectl afterwards.
    package func linkKubectl() throws -> Bool {
        let link = "\(path)/kubectl"
        if Files.exists(link) { return true }
        guard let found = Subprocess.find("kubectl"), let folder = Files.realPath(Files.parent(of: found)) else {
            return false
        }
        if Files.readLink(link) != nil { try Files.remove(link) }
        // Programs such as snap and k3s are kubectl only under that name, so the last link stays unresolved.
        try Files.link("\(folder)/kubectl", at: link)
        return true
    }

    private static func isForeign(_ file: String) throws -> Bool {
        guard let status = Files.status(file) else { return false }
        return try status.size > scriptBytesMax || !Files.read(file).starts(with: head.utf8)
    }

    /// Before each start, envtest searches the help for optional flags. Tern has none of them.
    private static func script(_ command: [String], _ program: Program) -> String {
        head + """
            [ "$1" != --help ] || exec echo "Tern in place of \(program.rawValue): see 'tern test assets --help'."
            exec \(command.map(quoted).joined(separator: " ")) \(program.rawValue) -- "$@"

            """
    }

    private static func quoted(_ word: String) -> String {
        "'" + word.split(byte: "'", omittingEmptySubsequences: false).joined(separator: #"'\''"#) + "'"
    }
}
