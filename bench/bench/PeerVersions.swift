// The versions of kube-apiserver and etcd that `bench api` compares with. They are stored with each row, because the
// version of etcd decides whether a comparison of lists is fair.
import System

struct PeerVersions: Equatable, CustomStringConvertible {
    /// The label of the peer's rows.
    static let system: String = "kube-apiserver"
    static let unknown: String = "-"
    /// The version and the number of servers. A stored row without a number was measured on one.
    var server: String = PeerVersions.unknown
    var etcd: String = PeerVersions.unknown

    var description: String { "kube-apiserver \(server) on etcd \(etcd)" }

    /// Why lists must not be compared; nil if they may. The versions are those of
    /// `endpointSupportsRequestWatchProgress` in Kubernetes' `feature_support_checker.go`.
    var listObjection: String? {
        let numbers: [Int] = etcd.split(separator: ".").compactMap { Int($0) }
        guard numbers.count == 3 else { return "the version of etcd is not known" }
        let needed: [Int] = numbers.starts(with: [3, 4]) ? [3, 4, 31] : [3, 5, 13]
        guard numbers.lexicographicallyPrecedes(needed) else { return nil }
        return "kube-apiserver needs etcd 3.4.31, 3.5.13 or 3.6 to serve consistent lists from its cache"
    }
}

extension PeerVersions {
    /// Asks the programs. `count`: how many kube-apiservers run. `scratch`: a folder for the programs' output.
    init(server: String, count: Int, etcd: String, scratch: String) throws {
        func version(of program: String) throws -> String {
            let file: String = "\(scratch)/version"
            try Files.writeInPlace([], to: file)
            try Process.run([program, "--version"], output: file)
            let line: Substring = try Files.text(file).prefix { $0 != "\n" }
            return line.split(separator: " ").last.map(String.init) ?? Self.unknown
        }
        self.init(server: try version(of: server) + " (\(count) servers)", etcd: try version(of: etcd))
    }
}
