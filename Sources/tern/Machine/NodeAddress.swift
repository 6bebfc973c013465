// Detects a worker's address if the operator has not set one. It is looked up at each start. If it changes later, the
// worker restarts, because its certificate, the overlay and the Node contain the address. Pods keep running meanwhile.
import API
import Glibc
import Logging
import NetBalancer
import Network
import Operations
import Worker

struct NodeAddress {
    private static let period: Duration = .seconds(3)
    /// After this many checks (one minute), an address in another subnet is accepted.
    private static let looksMax = 20
    /// The file that stores the last address, for a machine whose network is not up yet.
    let file: String
    let master: Backend?
    /// The CIDRs of pods and Services. The machine's addresses in these ranges are never chosen.
    let inside: [CIDR]

    func find() throws -> String {
        guard Files.exists(file), let known = IPAddress(try Files.text(file)) else {
            let found = try MachineAddress.resolve(nil, towards: master?.host, outside: inside)
            try Files.write(found, to: file)
            return found
        }
        let next: IPAddress?
        do {
            next = try MachineAddress.choice(outside: inside).next(after: known, on: nil, towards: place())?.address
        } catch is UnknownHost { next = nil }
        if let next, next != known { try Files.write(next.description, to: file) }
        return (next ?? known).description
    }

    private func place() throws -> IPAddress? { try master.flatMap { try MachineAddress.place($0.host) } }

    /// Returns once the machine has lost the address `used` and has a replacement. An uncertain replacement counts only
    /// after `looksMax` checks, because `used` may return (for example after a cable change) and another network may
    /// not lead to the cluster.
    func changes(from used: String, _ logger: Logger) async {
        var (interface, looks): (String?, Int) = (nil, 0)
        while !Task.isCancelled {
            do { try await Task.sleep(for: Self.period) } catch { return }
            do {
                let choice = try MachineAddress.choice(outside: inside)
                // Nothing changes while the machine still has the address, even if it has gained others.
                if let present = choice.candidates.first(where: { $0.address.description == used }) {
                    (interface, looks) = (present.interface, 0)
                    continue
                }
                looks += 1
                guard let next = choice.next(after: IPAddress(used), on: interface, towards: try place()),
                    next.isSure || looks >= Self.looksMax
                else { continue }
                logger.notice("this machine's address is \(next.address), no longer \(used): the worker starts again")
                return
            } catch { logger.debug("this machine has no address now", metadata: ["error": "\(error)"]) }
        }
    }
}
