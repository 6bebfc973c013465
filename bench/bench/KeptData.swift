// A copy of the masters' data after the fill of `bench scale`, from which later runs start.
import System

struct KeptData {
    private let folder: String
    private let size: String

    init(in folder: String, nodes: Int, pods: Int) {
        self.folder = folder
        size = "\(nodes) nodes with long Leases and \(pods) pods"
    }

    /// Fails for data of another size.
    func exists() throws -> Bool {
        guard Files.exists(folder) else { return false }
        guard Files.exists("\(folder)/size"), try Files.text("\(folder)/size") == size else {
            throw BenchError.failed("\(folder) exists, but does not hold \(size)")
        }
        return true
    }

    /// The masters must have ended.
    func save(from servers: String) throws {
        try Process.run(["cp", "-aT", servers, folder], output: "\(servers).log")
        try Files.writeInPlace(Array(size.utf8), to: "\(folder)/size")
    }

    func restore(to servers: String) throws {
        try Process.run(["cp", "-aT", folder, servers], output: "\(servers).log")
        // Otherwise the kernel writes the copy to disk during the measurement.
        try Process.run(["sync", "--file-system", servers], output: "\(servers).log")
    }
}
