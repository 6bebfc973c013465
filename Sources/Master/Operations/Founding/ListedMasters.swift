// Finds the address of a listed master, and this machine among them. A machine that wrongly takes an entry for its own
// could found a cluster of its own, so any doubt is an error. The caller looks the names up. No I/O.
import API

package struct ListedMasterError: Error, Hashable, CustomStringConvertible {
    package var description: String
}

package enum ListedMasters {
    /// One spelling for each host, so that lists can be compared.
    package static func canonical(_ host: String) -> String {
        IPAddress(host)?.description ?? String(host.lowercased().dropLast(host.hasSuffix(".") ? 1 : 0))
    }

    /// The address of a host with these records, of the family `preferred` if it has both.
    package static func address(
        of host: String, records: [IPAddress], preferred: IPFamily
    ) throws(ListedMasterError) -> IPAddress {
        let ofFamily: [IPAddress] = records.filter { $0.family == preferred }
        let found: [IPAddress] = Set(ofFamily.isEmpty ? records : ofFamily).sorted()
        guard found.count == 1 else {
            throw ListedMasterError(
                description: "\(host) has \(found.count) addresses: list each master by an address or a name of its own"
            )
        }
        return found[0]
    }

    /// This machine's entry; nil if it has none. `advertised` is `--advertise-address`, which a machine behind NAT does
    /// not have itself. A loopback address counts as its own, because Debian resolves the host's name to one.
    package static func own(
        _ addresses: [String: IPAddress], local: Set<IPAddress>, advertised: IPAddress?
    ) throws(ListedMasterError) -> String? {
        let named: [String] = addresses.filter { $0.value == advertised }.keys.sorted()
        let found: [String] =
            named.isEmpty ? addresses.filter { $0.value.isLoopback || local.contains($0.value) }.keys.sorted() : named
        guard found.count <= 1 else {
            throw ListedMasterError(
                description: "\(found.joined(separator: " and ")) are all this machine: list each master once")
        }
        return found.first
    }
}
