// The writes of the tested user in one round, and what follows from them: when it last changed an object, and whether
// it did so without its Lease. No I/O.
import API
import ChaosCore

package struct WriteLog: Sendable {
    struct Line: Sendable {
        let at: Moment
        let text: String
        var repeats: Int = 1
    }

    package struct Lease: Hashable, Sendable {
        let namespace: String
        let name: String
    }

    /// The lines that are kept from before the first fault, from its beginning, and from the end of the round.
    private static let partLinesMax: Int = 20
    private static let objectsMax: Int = 100_000
    private let exemptions: Exemptions
    private var around: [Line] = []
    private var latest: [Line] = []
    private var omitted: Int = 0
    /// So many of the last lines are requests that changed nothing.
    private var idleLines: Int = 0
    private var hasFault: Bool = false
    private var versions: [String: String] = [:]
    private var lostLease: Lease?
    /// The Leases of elections that the running process has won.
    package private(set) var leases: Set<Lease> = []
    package private(set) var changes: Int = 0
    private(set) var exits: Int = 0
    private(set) var lastRequest: Moment?
    /// Whether the running process has sent a request.
    private(set) var isConnected: Bool = false
    private var awaitsElection: Bool = false
    private var lastReturn: Moment = 0
    private(set) var lastChange: (at: Moment, call: APICall)?
    private(set) var resources: Set<String> = []
    package private(set) var writesWithoutLease: Findings = Findings()

    package init(_ exemptions: Exemptions) { self.exemptions = exemptions }

    /// The Lease that a rival has taken from the running process, unless that process holds another.
    package var missingLease: Lease? { leases.isEmpty ? lostLease : nil }

    /// Since when the operator can work; nil while it starts, or waits for a Lease that it had.
    package var workingSince: Moment? { isConnected && !awaitsElection ? lastReturn : nil }

    package mutating func countRequest(at now: Moment) {
        if !isConnected { lastReturn = now }
        (isConnected, lastRequest) = (true, now)
    }

    /// Returns whether the write was work that changed an object. `missing` is `missingLease` at its arrival.
    package mutating func record(_ call: APICall, status: Int, object: JSON, missing: Lease?, at now: Moment) -> Bool {
        let hasSucceeded = (200..<300).contains(status)
        if call.isLease, hasSucceeded { follow(lease: object, at: now) }
        guard call.isWork, !exemptions.covers(call.resource.groupResource) else { return false }
        var call = call
        call.name = call.name ?? object.name.nonEmpty
        guard hasSucceeded, isChange(call, object) else {
            noteIdle("\(call): \(hasSucceeded ? "no change" : "\(status)")", at: now)
            return false
        }
        changes += 1
        lastChange = (now, call)
        resources.insert(call.resource.groupResource)
        note("write \(changes): \(call)", at: now)
        if let missing {
            let text = "\(call.verb.rawValue) after a rival took the Lease \(missing.namespace)/\(missing.name)"
            writesWithoutLease.add(now, call.object, text)
        }
        return true
    }

    private mutating func isChange(_ call: APICall, _ object: JSON) -> Bool {
        if call.verb == .delete, call.name == nil { return object["items"]?.elements.isEmpty == false }
        guard var version = object.resourceVersion.nonEmpty else { return true }
        let resource: String = call.resource.groupResource
        if call.verb != .delete, exemptions.hasEntry(for: resource) {
            version = "\(exemptions.remainder(of: object, in: resource).hashValue)"
        }
        if versions.count >= Self.objectsMax { versions = [:] }
        return versions.updateValue(version, forKey: call.object) != version
    }

    /// A Lease without `acquireTime` is a heartbeat, for which no rival competes.
    private mutating func follow(lease object: JSON, at now: Moment) {
        let lease = Lease(namespace: object.namespace, name: object.name)
        guard object["spec", "holderIdentity"]?.string?.nonEmpty != nil, object["spec", "acquireTime"]?.string != nil
        else { return _ = leases.remove(lease) }
        if awaitsElection { lastReturn = now }
        (lostLease, awaitsElection) = (nil, false)
        if leases.insert(lease).inserted { note("it holds the Lease \(lease.namespace)/\(lease.name)", at: now) }
    }

    package mutating func lose(_ lease: Lease, at now: Moment) {
        if leases.remove(lease) != nil { (lostLease, awaitsElection) = (lease, true) }
        note("a rival takes the expired Lease \(lease.namespace)/\(lease.name)", at: now)
    }

    /// The next process may write before its election, for example to install its definitions.
    package mutating func endProcess(status: Int32, at now: Moment) {
        (isConnected, awaitsElection) = (false, awaitsElection || !leases.isEmpty)
        (leases, lostLease, exits) = ([], nil, exits + 1)
        note("the operator ends with status \(status)", at: now)
    }

    package mutating func beginFault(_ title: String, at now: Moment) {
        if !hasFault { (around, latest, omitted, hasFault) = (latest, [], 0, true) }
        note("FAULT \(title) begins", at: now)
    }

    /// Requests without an effect often take turns, and would push the writes out of the excerpt.
    private mutating func noteIdle(_ text: String, at now: Moment) {
        if let index = latest.suffix(idleLines).firstIndex(where: { $0.text == text }) {
            return latest[index].repeats += 1
        }
        let before: Int = idleLines
        note(text, at: now)
        idleLines = before + 1
    }

    package mutating func note(_ text: String, at now: Moment) {
        idleLines = 0
        if latest.last?.text == text { return latest[latest.count - 1].repeats += 1 }
        latest.append(Line(at: now, text: text))
        guard latest.count > Self.partLinesMax else { return }
        let oldest = latest.removeFirst()
        if hasFault, around.count < 2 * Self.partLinesMax { around.append(oldest) } else { omitted += 1 }
    }

    /// The writes around the first fault, and the last ones.
    package var excerpt: [String] {
        func text(_ line: Line) -> String {
            "\(seconds(line.at)) s  \(line.text)" + (line.repeats > 1 ? " (\(line.repeats) times)" : "")
        }
        return around.map(text) + (omitted > 0 ? ["(\(omitted) lines are left out)"] : []) + latest.map(text)
    }
}
