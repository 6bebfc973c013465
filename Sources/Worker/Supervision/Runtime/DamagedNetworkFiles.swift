// Removes the files of CNI plugins that a power cut has left empty or half written; the plugins never sync them. With a
// damaged result containerd cannot stop the pod's old sandbox, and a damaged lease keeps its address for ever. Both
// describe sandboxes that died with the machine. Run it only while containerd does not run.
import API
import NodeSetup
import System

package struct DamagedNetworkFiles: Sendable {
    package struct Outcome: Sendable {
        package var removed: [String] = []
        package var errors: [FileError] = []
    }

    /// A larger file is not judged.
    private static let fileBytesMax: Int = 1 << 20
    /// A lease begins with the ID of its sandbox, in hexadecimal.
    private static let sandboxIDLength: Int = 64

    private let results: String
    /// The folder of `host-local`: for each network a folder, with a file for each address in use.
    private let leases: String

    package init(dataDirectory: String, results: String = "/var/lib/cni/results") {
        (self.results, leases) = (results, AddressLeases(dataDirectory: dataDirectory).directory)
    }

    package func remove() -> Outcome {
        var outcome = Outcome()
        for name in Files.names(in: results).sorted() { remove("\(results)/\(name)", unless: Self.isJSON, &outcome) }
        for network in Files.names(in: leases).sorted() {
            for name in Files.names(in: "\(leases)/\(network)").sorted() where IPAddress(name) != nil {
                remove("\(leases)/\(network)/\(name)", unless: Self.isLease, &outcome)
            }
        }
        return outcome
    }

    private func remove(_ path: String, unless isWhole: ([UInt8]) -> Bool, _ outcome: inout Outcome) {
        guard let status = Files.linkStatus(path), !status.isDirectory, status.size < Int64(Self.fileBytesMax) else {
            return
        }
        do throws(FileError) {
            guard !isWhole(try Files.read(path, limit: Self.fileBytesMax)) else { return }
            try Files.remove(path)
            outcome.removed.append(path)
        } catch {
            outcome.errors.append(error)
        }
    }

    private static func isJSON(_ bytes: [UInt8]) -> Bool {
        do throws(JSONError) { _ = try JSON.parse(bytes) } catch { return false }
        return true
    }

    private static func isLease(_ bytes: [UInt8]) -> Bool { bytes.count >= sandboxIDLength && !bytes.contains(0) }
}
