// Decides which masters the Service `kubernetes` lists, from the leader's probes of their API ports. A master that is
// gone leaves at once. One that is only slow leaves late and returns late, so that a busy machine does not make the
// list flap. The list is never empty while there is a master. The stored list cannot change without a majority, and a
// master with a full store stays in it, because it still serves reads and deletions. No I/O.

package struct ServingMasters: Hashable, Sendable {
    package enum Probe: Hashable, Sendable {
        case ready
        /// The API gave no answer or is not ready, but the master is connected to the store.
        case unready
        /// Neither the API nor the link of the store works.
        case gone
    }

    /// A listed master leaves after so many probes in a row that find it unready.
    package static let unreadyProbesMax: Int = 3
    /// A master that left for that reason returns after so many probes in a row that find it ready.
    package static let readyProbesMin: Int = 5

    private enum Standing: Hashable, Sendable {
        case listed(failures: Int)
        /// It is new or was gone, and is listed as soon as it is ready.
        case absent
        /// It left because it was unready.
        case doubted(passes: Int)
    }

    private var standings: [String: Standing] = [:]
    /// The addresses to publish, sorted.
    package private(set) var addresses: [String]

    /// A new leader begins with the stored list, so that its election changes nothing.
    package init(listed: [String]) {
        addresses = Set(listed).sorted()
        for address in listed { standings[address] = .listed(failures: 0) }
    }

    /// Takes one probe for the address of each master that may be listed, and forgets all other addresses.
    package mutating func record(_ probes: [String: Probe]) {
        var next: [String: Standing] = [:]
        for (address, probe) in probes {
            next[address] = Self.standing(after: probe, standings[address] ?? .absent)
        }
        standings = next
        let listed: [String] = next.filter { if case .listed = $0.value { true } else { false } }.keys.sorted()
        let ready: [String] = probes.filter { $0.value == .ready }.keys.sorted()
        let unready: [String] = probes.filter { $0.value == .unready }.keys.sorted()
        // If none is trusted, any master is better than none, and those that are published stay.
        let choices: [[String]] = [
            listed, ready.filter { addresses.contains($0) }, ready, unready.filter { addresses.contains($0) }, unready
        ]
        addresses = choices.first { !$0.isEmpty } ?? probes.keys.sorted()
    }

    private static func standing(after probe: Probe, _ before: Standing) -> Standing {
        switch (probe, before) {
        case (.gone, _), (.unready, .absent): .absent
        case (.ready, .listed), (.ready, .absent): .listed(failures: 0)
        case (.ready, .doubted(let passes)):
            passes + 1 < readyProbesMin ? .doubted(passes: passes + 1) : .listed(failures: 0)
        case (.unready, .listed(let failures)):
            failures + 1 < unreadyProbesMax ? .listed(failures: failures + 1) : .doubted(passes: 0)
        case (.unready, .doubted): .doubted(passes: 0)
        }
    }
}
