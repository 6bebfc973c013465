// The list of faults as `tern faults` shows it. Everything here follows from `FaultKind` and `APIFault`. No I/O.

package enum FaultCatalog {
    package struct Entry: Sendable {
        package let name: String
        package let aliases: [String]
        package let summary: String
        package let roles: [Role]
        package let places: [FaultPlace]
        /// The fault that the name alone means.
        package let fault: TimedFault

        package var cells: [String] {
            let hosts: [String] = [(Role.leader, "masters"), (.worker, "workers")].filter { roles.contains($0.0) }
                .map(\.1)
            let onWorkers = fault.choice.flatMap { choice in
                roles.contains(.worker) ? TimedFault(.host(FaultChoice(choice.kind, .worker))) : nil
            }
            let lengths = Set([fault, onWorkers ?? fault].map(\.milliseconds)).sorted()
            return [
                "\(fault)", hosts.isEmpty ? "the API" : hosts.joined(separator: ", "),
                lengths == [0] ? "once" : lengths.map(TimedFault.text).joined(separator: ", "),
                summary + aliases.map { " (or: \($0))" }.joined()
            ]
        }
    }

    package static let headings: [String] = ["FAULT", "TARGETS", "LENGTH", "EFFECT"]

    package static let legend: String = """
        A fault is NAME[@TARGET][:LENGTH]; the first column has the default target. '+' joins faults that are injected
        together, and commas separate those that are injected in turn: kill@worker+delay@all,slow-disk:30s
        Targets: a host's name; leader, follower, master or worker for one host; masters, workers or all for several
        at once; each-master, each-worker or each for one after the other. A fault of the API takes a write's number.
        'isolate' works on masters only with namespaces. On installed machines, 'kill' and 'pause' affect only Tern's
        program, which starts again at once after 'kill', and no fault lasts longer than 1m.
        """

    package static let entries: [Entry] =
        FaultKind.allCases.map { kind in
            Entry(
                name: kind.rawValue, aliases: kind.aliases, summary: kind.summary, roles: kind.roles,
                places: kind.places, fault: TimedFault(.host(FaultChoice(kind, kind.roles[0]))))
        }
        + APIFault.allCases.map { fault in
            Entry(
                name: fault.rawValue, aliases: [], summary: fault.summary, roles: [], places: [.test],
                fault: TimedFault(.api(fault, write: nil)))
        }

    /// The entries by the places where they can strike, the most widely available first.
    package static var sections: [(title: String, entries: [Entry])] {
        var places: [[FaultPlace]] = []
        for entry in entries where !places.contains(entry.places) { places.append(entry.places) }
        return places.sorted { $0.count > $1.count }.map { places in
            (title(places), entries.filter { $0.places == places })
        }
    }

    private static func title(_ places: [FaultPlace]) -> String {
        let phrases: [String] = places.compactMap { place in
            switch place {
            case .test: "in 'tern test'"
            case .loopback: "on any development cluster"
            case .namespaces: places.contains(.loopback) ? nil : "on a development cluster with namespaces"
            case .installed: "in a drill of installed machines"
            case .chaos: places.contains(.namespaces) ? nil : "in 'chaos', a program of Tern's source tree"
            }
        }
        return "These can be injected \(phrases.joined(separator: ", ")):"
    }
}
