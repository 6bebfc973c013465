// The ConfigMap in which the machines agree on a swap. The first machine stops only after all others have stopped, and
// from then on none of them may start its old control plane again. Each change is an update of the version that was
// read, so the API server orders a withdrawal and the first machine's stop. No I/O.
import API

package struct Roster: Sendable {
    package enum Direction: String, CaseIterable, Sendable {
        case run, revert

        /// The ConfigMap in kube-system.
        package var objectName: String { "tern-adopt-\(rawValue)" }
    }

    package enum Stage: String, Sendable {
        /// The machine has passed its checks.
        case ready
        /// The machine serves no more. The first machine says this just before it stops.
        case stopped
    }

    package private(set) var object: JSON

    /// `object` is nil if the ConfigMap does not exist.
    package init(_ direction: Direction, _ object: JSON?) {
        self.object =
            object ?? [
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": ["name": .string(direction.objectName), "namespace": "kube-system"]
            ]
    }

    private func words(_ machine: ControlMachine) -> [String] {
        (object["data", machine.name]?.string ?? "").split(separator: " ").map(String.init)
    }

    package func stage(of machine: ControlMachine) -> Stage? { words(machine).first.flatMap(Stage.init) }

    /// For the way back: renews the machine's entry, and returns whether each of `others` has done so lately. The entry
    /// of a command that was given up so ceases to count. `now` is in seconds since 1970.
    package mutating func renew(_ machine: ControlMachine, awaiting others: [ControlMachine], now: Int) -> Bool {
        enter(machine, digest: "\(now - now % 10)")
        return others.allSatisfy { (words($0).last.flatMap { Int($0) } ?? 0) > now - 60 }
    }

    /// One message for each machine that has entered with other settings than `record.own`.
    package func disagreements(with record: AdoptionRecord) -> [String] {
        record.others.filter { stage(of: $0) != nil && words($0).last != words(record.own).last }.map {
            "\($0.name) has other settings, keys or certificate names: compare the output of 'tern adopt check'"
        }
    }

    /// The other machines for which `record.own` must wait before it stops.
    package func awaited(by record: AdoptionRecord) -> [String] {
        record.others.filter { record.isFirst ? stage(of: $0) != .stopped : stage(of: $0) == nil }.map(\.name)
    }

    /// Enters the machine as ready, unless it has stopped already. `digest` stands for its settings.
    package mutating func enter(_ machine: ControlMachine, digest: String) {
        object["data", machine.name] = .string("\((stage(of: machine) ?? .ready).rawValue) \(digest)")
    }

    /// Does nothing for a machine that has not entered, because no other waits for it.
    package mutating func stop(_ machine: ControlMachine) {
        guard stage(of: machine) != nil else { return }
        object["data", machine.name] = .string("\(Stage.stopped.rawValue) \(words(machine).last ?? "")")
    }

    /// Takes the machine out, so that it may serve again. Throws if the first machine relies on its stop.
    package mutating func withdraw(_ record: AdoptionRecord) throws(AdoptionError) {
        guard record.isFirst || stage(of: record.first) != .stopped else {
            throw AdoptionError("\(record.first.name) has begun to swap: finish or undo the command there first")
        }
        remove(record.own)
    }

    package mutating func remove(_ machine: ControlMachine) {
        if stage(of: machine) != nil { object["data", machine.name] = nil }
    }
}
