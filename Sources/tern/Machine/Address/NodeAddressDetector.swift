// Detects a worker's address if the operator has not set one. It is looked up at each start. If it changes later, the
// worker restarts, because its certificate, the overlay and the Node contain the address. Pods keep running meanwhile.
import API
import Glibc
import KernelNetwork
import Logging
import NetBalancer
import Operations
import System

package struct NodeAddressDetector {
    private static let checkInterval: Duration = .seconds(3)
    /// After this many checks (one minute), an address in another subnet is accepted.
    private static let uncertainChecksMax = 20
    /// The file that stores the last address, for a machine whose network is not up yet.
    package let file: String
    /// A master; the address with a route to it is preferred.
    package let master: Backend?
    /// The CIDRs of pods and Services. The machine's addresses in these ranges are never chosen.
    let excludedRanges: [CIDR]

    package init(file: String, master: Backend?, excludedRanges: [CIDR]) {
        self.file = file
        self.master = master
        self.excludedRanges = excludedRanges
    }

    /// Returns the address to use now, and saves it. Falls back to the saved address if no other one is found.
    package func find() throws -> String {
        guard Files.exists(file), let saved = IPAddress(try Files.text(file)) else {
            let detected = try MachineAddress.resolve(nil, towards: master?.host, excluding: excludedRanges)
            try Files.write(detected, to: file)
            return detected
        }
        let next: IPAddress?
        do {
            next = try self.next(in: try MachineAddress.choice(excluding: excludedRanges), after: saved, on: nil)?
                .address
        } catch is UnknownHost { next = nil }
        if let next, next != saved { try Files.write(next.description, to: file) }
        return (next ?? saved).description
    }

    private func next(
        in choice: AddressChoice, after current: IPAddress?, on interface: String?
    ) throws -> (address: IPAddress, isSure: Bool)? {
        let peer: IPAddress? = try master.flatMap { try MachineAddress.lookUp($0.host) }
        return choice.next(after: current, on: interface, towards: peer, source: peer.flatMap(MachineAddress.source))
    }

    /// Returns once the machine has lost `currentAddress` and has a replacement. An uncertain replacement counts only
    /// after `uncertainChecksMax` checks, because the old address may return (for example after a cable change) and
    /// another network may not lead to the cluster.
    package func waitForChange(from currentAddress: String, _ logger: Logger) async {
        // `interface` is the one on which the address was last seen; a replacement on it is preferred.
        var (interface, checksWithoutAddress): (String?, Int) = (nil, 0)
        while !Task.isCancelled {
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
            do {
                let choice = try MachineAddress.choice(excluding: excludedRanges)
                // Nothing changes while the machine still has the address, even if it has gained others.
                if let candidate = choice.candidates.first(where: { $0.address.description == currentAddress }) {
                    (interface, checksWithoutAddress) = (candidate.interface, 0)
                    continue
                }
                checksWithoutAddress += 1
                guard
                    let next = try next(in: choice, after: IPAddress(currentAddress), on: interface),
                    next.isSure || checksWithoutAddress >= Self.uncertainChecksMax
                else { continue }
                logger.notice("the address changed from \(currentAddress) to \(next.address); restarting the worker")
                return
            } catch { logger.debug("cannot detect this machine's address", metadata: ["error": "\(error)"]) }
        }
    }
}
