// The steps of a drill: its standard ones, or those of `--faults`, as often as `--repeat` says. On installed machines
// it refuses every step that could take the masters' majority or all workers. No I/O.
import ChaosCore
import Turns

package struct DrillPlan: Sendable {
    /// The user's flags.
    package struct Wishes: Sendable {
        package static let repeatCounts: ClosedRange<Int> = 1...100

        /// A list of faults in place of the standard steps.
        package var faults: String?
        package var repeats: Int = 1
        /// The length of the faults that name none.
        package var milliseconds: Int?
        /// The workers whose machines are also taken off the network, one after the other.
        package var workers: [String] = []

        package init() {}
    }

    package struct Step: Sendable {
        package let title: String
        package let group: FaultGroup
        /// The machines strike themselves on request. Otherwise keepers strike the hosts of a development cluster.
        package let isRequested: Bool
        /// It strikes the master that holds the shared address at that time.
        package var movesAddress: Bool = false
        /// Counts the repetitions, so that a role has another host in each.
        package var turn: Int = 0

        /// For the list that the user confirms.
        package var line: String {
            guard title != group.description, case .host(let name)? = group.choices.first?.target else { return title }
            return "\(title) (\(name))"
        }

        /// How long the fault itself leaves no majority of the `masters`, if it strikes these `hosts`.
        package func stopMilliseconds(on hosts: [[String]], masters: [String]) -> Int {
            var stopped: Set<String> = []
            var longest = 0
            for (part, names) in zip(group.timedParts, hosts) {
                guard let choice = part.choice, choice.touchesMasters, choice.kind.stopsHost || choice.mayStopCluster
                else { continue }
                stopped.formUnion(names.filter(masters.contains))
                longest = max(longest, part.milliseconds)
            }
            return Quorum.isMet(by: masters.count - stopped.count, of: masters.count) ? 0 : longest
        }
    }

    /// The node becomes NotReady, and is back before its pods are evicted or fenced.
    private static let workerMilliseconds: Int = 12_000
    /// The holder of the shared address is frozen at least so long, which is time enough for the address to move.
    private static let holderMillisecondsMin: Int = 5000

    /// The steps of one repetition.
    package private(set) var round: [Step] = []
    private let repeats: Int
    package let hosts: FaultHosts
    private let place: FaultPlace

    /// `sharing` names the workers whose machines also run a master.
    package init(
        _ wishes: Wishes, on hosts: FaultHosts, at place: FaultPlace, sharing: Set<String>, hasAddress: Bool
    ) throws(FaultRefusal) {
        precondition(Wishes.repeatCounts.contains(wishes.repeats))
        (repeats, self.hosts, self.place) = (wishes.repeats, hosts, place)
        if let list = wishes.faults {
            for group in try FaultGroup.list(list, on: hosts) {
                round.append(try chosenStep(group, milliseconds: wishes.milliseconds, sharing: sharing))
            }
        } else {
            round = standardSteps(milliseconds: wishes.milliseconds ?? 5000, hasAddress: hasAddress)
        }
        var seen: Set<String> = []
        for worker in wishes.workers where seen.insert(worker).inserted { round.append(try isolation(of: worker)) }
    }

    private func isolation(of worker: String) throws(FaultRefusal) -> Step {
        guard hosts.workers.contains(worker) else { throw FaultRefusal("the cluster has no Tern worker '\(worker)'") }
        guard hosts.workers.count > 1 else { throw FaultRefusal("\(worker) is the only worker: nothing would serve") }
        guard !hosts.ownWorkers.contains(worker) else {
            throw FaultRefusal("\(worker) is this machine: run the drill on another master")
        }
        return Self.step("cut off a worker", FaultChoice(.isolate, .worker, named: worker), Self.workerMilliseconds)
    }

    package var steps: [Step] {
        (0..<repeats).flatMap { turn in
            round.map { step in
                var repeated = step
                repeated.turn = turn
                return repeated
            }
        }
    }

    /// The workers that may be asked to strike themselves.
    package var requestedWorkers: Set<String> {
        let choices = round.filter(\.isRequested).flatMap(\.group.choices).filter(\.touchesWorkers)
        return Set(choices.flatMap(hosts.candidates))
    }

    /// The width of a column that has every step's title with its hosts.
    package var titleWidth: Int {
        let name: Int = (hosts.masters + hosts.workers).map(\.count).max() ?? 0
        let widths = round.map { $0.title.count + 2 + (name + 1) * $0.group.choices.count { !$0.role.isPlural } }
        return max(DrillStep.titleWidthMin, widths.max() ?? 0)
    }

    /// The user confirms this text.
    package var notice: String {
        let movesPods = round.flatMap(\.group.timedParts).contains { part in
            guard let choice = part.choice, choice.touchesWorkers, choice.kind.stopsHost else { return false }
            return part.milliseconds > Self.workerMilliseconds && !(place == .installed && choice.kind == .kill)
        }
        return "The drill will, one after the other\(repeats > 1 ? " and \(repeats) times" : ""):"
            + round.map { "\n  \($0.line)" }.joined()
            + (movesPods
                ? "\nThe pods of a worker with an injected fault move to other nodes, and its fenced pods stop." : "")
    }

    private static func step(_ title: String, _ choice: FaultChoice, _ milliseconds: Int? = nil) -> Step {
        Step(
            title: title, group: FaultGroup([TimedFault(.host(choice), milliseconds: milliseconds)]), isRequested: true)
    }

    private func standardSteps(milliseconds: Int, hasAddress: Bool) -> [Step] {
        var steps: [Step] = [Self.step("move leadership", FaultChoice(.leadership, .leader))]
        steps += hosts.masters.map { Self.step("restart a master", FaultChoice(.restart, .master, named: $0)) }
        steps += [
            Self.step("kill the leader", FaultChoice(.kill, .leader)),
            Self.step("freeze the leader", FaultChoice(.pause, .leader), milliseconds),
            Self.step("cut off the leader", FaultChoice(.partition, .leader), milliseconds)
        ]
        guard hasAddress else { return steps }
        var holder = Self.step(
            "freeze address holder", FaultChoice(.pause, .master), max(milliseconds, Self.holderMillisecondsMin))
        holder.movesAddress = true
        return steps + [holder]
    }

    private func chosenStep(_ given: FaultGroup, milliseconds: Int?, sharing: Set<String>) throws(FaultRefusal) -> Step
    {
        var group = given
        for (index, part) in given.parts.enumerated() {
            // systemd decides when a killed program starts again.
            let isKilledService = place == .installed && part.choice?.kind == .kill
            if isKilledService, part.chosenMilliseconds != nil {
                throw FaultRefusal(
                    "\(part) takes no length here, because its service starts again at once; use 'pause'")
            }
            if !isKilledService, part.choice?.kind.isMomentary == false {
                group.parts[index].chosenMilliseconds = part.chosenMilliseconds ?? milliseconds
            }
            if let need = place.need(of: group.parts[index], on: hosts) {
                throw FaultRefusal("\(group.parts[index]) needs \(need)")
            }
            if part.choice?.role == .balancer { throw FaultRefusal("the drill's clients do not pass the balancer") }
        }
        let step = Step(title: group.description, group: group, isRequested: place == .installed)
        if place == .installed { try requireSafe(group, sharing: sharing) }
        var known = hosts
        known.leader = hosts.masters.first
        // The drill renews its turn and its objects through the API.
        let stop = step.stopMilliseconds(on: known.place(group.choices, turn: 0), masters: hosts.masters)
        guard stop <= FaultPlace.timerMillisecondsMax else {
            throw FaultRefusal("\(group) leaves the masters without a quorum, so it may last at most 1m")
        }
        return step
    }

    private func requireSafe(_ group: FaultGroup, sharing: Set<String>) throws(FaultRefusal) {
        let choices = group.choices
        let onMasters = choices.count { $0.touchesMasters || !sharing.isDisjoint(with: hosts.candidates(of: $0)) }
        guard onMasters <= 1, !choices.contains(where: \.role.isPlural) else {
            throw FaultRefusal(
                "\(group) could stop the cluster: on installed machines a step affects at most one master's machine, "
                    + "and not all workers; 'each-master' and 'each-worker' inject the fault into them in turn")
        }
        let onWorkers = choices.count { $0.touchesWorkers && $0.kind.stopsHost }
        guard onWorkers == 0 || onWorkers < hosts.workers.count else {
            throw FaultRefusal("\(group) leaves no worker: nothing would serve")
        }
    }
}
