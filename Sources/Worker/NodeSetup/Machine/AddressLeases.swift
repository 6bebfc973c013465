// The addresses that Tern's CNI configuration has given to pods. The plugin `host-local` keeps a folder for each
// network, with a file for each address in use, and removes the file when the pod's sandbox stops.
import API
import KernelNetwork
import System

package struct AddressLeases: Sendable {
    package let directory: String

    package init(dataDirectory: String) { directory = "\(dataDirectory)/cni-addresses" }

    /// Whether a pod must give up the address. One that another network plugin has given out is never lost, because
    /// that plugin need not follow the node's pod CIDRs.
    package func isLost(_ text: String, under assignment: RangeAssignment) -> Bool {
        guard let address = IPAddress(text), assignment.excludes(address) else { return false }
        return Files.names(in: directory).contains { Files.exists("\(directory)/\($0)/\(text)") }
    }
}
