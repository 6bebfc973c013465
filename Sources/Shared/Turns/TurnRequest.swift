// Decides who gets the turn. A master decides on the stored turn and on a look at the other masters, and writes the
// result only if the stored turn is still the same. No I/O.
import API

package struct TurnRequest: Hashable, Sendable {
    package static let secondsMax: Int = 30 * 86_400
    private static let textBytesMax: Int = 512
    private static let recordBytesMax: Int = 64 << 10

    package enum Claim: Hashable, Sendable {
        /// Takes a turn that is free, or that the holder with this ID has.
        case take(over: String?)
        /// The holder goes on to another machine, or changes its record.
        case move
        /// The holder only sets the time at which the turn is due.
        case renew
    }

    package enum Refusal: Error, Hashable, CustomStringConvertible {
        case held(Turn, isOverdue: Bool)
        /// The turn was released or taken over.
        case lost
        case noSpare(machine: String, unready: [String])

        package var description: String {
            switch self {
            case .held(let turn, false): "other work holds the maintenance lock: \(turn.summary). Wait for its end"
            case .held(let turn, true): "unfinished work holds the maintenance lock: \(turn.summary); \(turn.remedy)"
            case .lost: "the maintenance lock was released or taken over, so this command stops"
            case .noSpare(let machine, let unready):
                "the masters would have no quorum without \(machine), because these are not ready: "
                    + unready.joined(separator: ", ")
            }
        }

        package var tree: JSON {
            var tree: JSON = ["message": .string(description)]
            switch self {
            case .held(let turn, let isOverdue):
                (tree["reason"], tree["turn"], tree["isOverdue"]) = ("Held", turn.tree, .bool(isOverdue))
            case .lost: tree["reason"] = "Lost"
            case .noSpare(let machine, let unready):
                (tree["reason"], tree["machine"], tree["unready"]) = (
                    "NoSpare", .string(machine), .array(unready.map { .string($0) })
                )
            }
            return tree
        }

        package init?(_ tree: JSON) {
            switch tree["reason"]?.string ?? "" {
            case "Held": self = .held(Turn(tree["turn"] ?? [:]), isOverdue: tree["isOverdue"] == true)
            case "Lost": self = .lost
            case "NoSpare":
                self = .noSpare(
                    machine: tree["machine"]?.string ?? "",
                    unready: (tree["unready"]?.elements ?? []).compactMap(\.string))
            default: return nil
            }
        }
    }

    package var turn: Turn
    package var claim: Claim
    /// The turn is due so long after the request.
    package var seconds: Int

    package init(_ turn: Turn, _ claim: Claim, seconds: Int) {
        (self.turn, self.claim, self.seconds) = (turn, claim, seconds)
    }

    /// A script needs only `machine`, `reason` and `seconds`. `newID` is for a request without an ID.
    package init(_ tree: JSON, newID: String) throws(StatusError) {
        let claim: Claim =
            switch tree["claim"]?.string ?? "" {
            case "move": .move
            case "renew": .renew
            default: .take(over: tree["over"]?.string)
            }
        guard let seconds = tree["seconds"]?.int, (0...Int64(Self.secondsMax)).contains(seconds) else {
            throw Status.badRequest("seconds must say how long the work takes: up to \(Self.secondsMax)")
        }
        self.init(Turn(tree), claim, seconds: Int(seconds))
        if turn.id.isEmpty { turn.id = newID }
        guard !turn.reason.isEmpty, turn.purpose != .work || turn.machine?.isEmpty == false else {
            throw Status.badRequest("the request needs a machine and a reason")
        }
        guard
            [turn.id, turn.reason, turn.holder, turn.machine ?? ""].allSatisfy({ $0.utf8.count <= Self.textBytesMax }),
            JSON(turn.record).serialized().count <= Self.recordBytesMax
        else {
            throw Status.badRequest(
                "a text of the request has more than \(Self.textBytesMax) bytes, or its record is too large")
        }
    }

    package var tree: JSON {
        var tree = turn.tree
        tree["seconds"] = .int(Int64(seconds))
        switch claim {
        case .take(let over): tree["over"] = over.map { .string($0) }
        case .move: tree["claim"] = "move"
        case .renew: tree["claim"] = "renew"
        }
        return tree
    }

    /// Whether the answer depends on the other masters.
    package var needsLook: Bool { claim != .renew && turn.stopsMaster && turn.machine != nil }

    /// The turn to store. A repeated request gives the same turn, so an answer that was lost does no harm.
    package func granted(after stored: Turn?, spare: Quorum.Spare, cluster: String, now: Double) throws(Refusal) -> Turn
    {
        var new = turn
        (new.began, new.cluster) = (now, cluster)
        let isAnnouncedAgain =
            turn.purpose == .work && stored?.purpose == .work && stored?.machine == turn.machine
            && stored?.reason == turn.reason
        if let stored, stored.id == turn.id || isAnnouncedAgain {
            if claim == .renew { new = stored }
            if isAnnouncedAgain { new.record = stored.record }
            (new.id, new.began) = (stored.id, stored.began)
        } else {
            guard case .take(let over) = claim else { throw .lost }
            if let stored, stored.id != over { throw .held(stored, isOverdue: stored.isOverdue(at: now)) }
        }
        if needsLook, case .no(let unready) = spare { throw .noSpare(machine: turn.machine ?? "", unready: unready) }
        new.due = now + Double(seconds)
        return new
    }
}
