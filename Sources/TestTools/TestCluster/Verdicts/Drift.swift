// The deletion of one object after a round, which shows whether the operator still works. The rounds without faults tell
// which deletions it answers, and only those are demanded after a fault. No I/O.
import API

package struct Drift: Hashable, Sendable, CustomStringConvertible {
    enum Reaction: Sendable {
        /// The operator has made the object, and makes it again.
        case recreation
        /// The user has made the object, and the operator removes its finalizer.
        case release
    }

    /// The deletion of these takes long, or takes much else with it.
    private static let spared: Set<String> = [
        "namespaces", "nodes", "persistentvolumes", "persistentvolumeclaims", "jobs.batch",
        "customresourcedefinitions.apiextensions.k8s.io"
    ]
    /// Each of them makes a round some seconds longer.
    private static let recreationsMax: Int = 5
    let resource: GroupVersionResource
    let namespace: String?
    /// As `FieldReader` gives it.
    let name: String
    let reaction: Reaction

    /// One recreation for each resource, because each has a watch that can fail, and then one release. Each takes the
    /// object that the operator has written last, and prefers one with an owner, to which an operator maps its events.
    package static func choices(in state: EndState, after conduct: Conduct) -> [Drift] {
        let (writes, exemptions) = (conduct.log.journal.writes, conduct.log.exemptions)
        let made = Set(writes.filter(\.isCreation).map { [$0.resource, $0.name] })
        let watched = Set(conduct.hearing.values.joined().map(\.resource.groupResource))
        var chosen: [Reaction: [Drift]] = [:]
        let (owned, others) = (writes.filter(\.hasOwner), writes.filter { !$0.hasOwner })
        for write in (others + owned).reversed() where !spared.contains(write.resource) {
            let reaction: Reaction = made.contains([write.resource, write.name]) ? .recreation : .release
            let taken: [Drift] = chosen[reaction] ?? []
            let isOpen: Bool =
                reaction == .release
                ? taken.isEmpty
                : taken.count < recreationsMax && !taken.contains { $0.resource.groupResource == write.resource }
            // An operator that watches only other resources may repair this one by the chance of a timer.
            guard isOpen, watched.isEmpty || watched.contains(write.resource),
                !exemptions.covers(.drift, of: write.resource), !exemptions.covers(.watches, of: write.resource),
                let (resource, objects) = state.objects.first(where: { $0.key.groupResource == write.resource })
            else { continue }
            let drift = Drift(resource: resource, namespace: write.call.namespace, name: write.name, reaction: reaction)
            if drift.victim(among: objects) != .none { chosen[reaction, default: []].append(drift) }
        }
        return chosen[.recreation, default: []] + chosen[.release, default: []]
    }

    package typealias Step = (drift: Drift, isHidden: Bool)

    /// The deletions of one round. If it `hides` events, it does so for one recreation and for the release. It first
    /// makes each recreation openly, because the new lists after a hidden one would also wake a deaf operator.
    package static func steps(_ drifts: [Drift], hides: Bool) -> [Step] {
        guard hides else { return drifts.map { ($0, false) } }
        let recreations: [Drift] = drifts.filter { $0.reaction == .recreation }
        let hidden: [Drift] = recreations.prefix(1) + drifts.filter { $0.reaction == .release }
        return recreations.map { ($0, false) } + hidden.map { ($0, true) }
    }

    /// The object to delete.
    package func victim(among objects: [JSON]) -> JSON? {
        living(among: objects).first { object in
            let hasEnded =
                resource == .pods && ["Succeeded", "Failed"].contains(object["status", "phase"]?.string ?? "")
            return !hasEnded && object.finalizers.isEmpty == (reaction == .recreation)
        }
    }

    /// `before` and `now` are lists of the resource.
    package func isAnswered(victim: JSON, before: [JSON], now: [JSON]) -> Bool {
        !now.contains { $0.uid == victim.uid }
            && (reaction == .release || living(among: now).count >= living(among: before).count)
    }

    private func living(among objects: [JSON]) -> [JSON] {
        objects.filter { FieldReader.name(of: $0) == name && !$0.isBeingDeleted }
    }

    package var description: String { "\(resource.groupResource) \(name)" }

    var breach: Breach {
        let failure = reaction == .recreation ? "it was not made again" : "its finalizers stayed"
        return Breach(
            object: description, text: "the test deleted it after the round, and \(failure)",
            remedy: "\(resource.groupResource):\(Exemptions.Part.drift.rawValue)")
    }
}
