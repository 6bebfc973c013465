// Everything that the proxy records of the tested user in one round. `Conduct` judges it. No I/O.
import API
import ChaosCore

package struct WriteLog: Sendable {
    /// A request, and what was known at its arrival.
    package struct Arrival: Sendable {
        let call: APICall
        package let caller: Caller
        let at: Moment
        let missingLock: ElectionLock?
    }

    private static let objectsMax: Int = 100_000
    /// So many exits without a cause are kept.
    private static let exitsMax: Int = 20
    let exemptions: Exemptions
    private let reader: FieldReader
    private var versions: [String: String] = [:]
    package private(set) var journal: Journal = Journal()
    package var replicas: ReplicaLog
    package var deletions: DeletionLog = DeletionLog()
    package var replacements: ReplacementLog = ReplacementLog()
    package var restart: RestartLog
    package private(set) var refusals: RefusalLog = RefusalLog()
    package private(set) var changes: Int = 0
    /// The writes, also those that have failed or changed nothing.
    private(set) var attempts: Int = 0
    private(set) var lastChange: (at: Moment, call: APICall)?
    private(set) var resources: Set<String> = []
    /// The first write after the loss of each Lease.
    private(set) var writesWithoutLock: [ElectionLock: APICall] = [:]
    /// The last refused request for a Lease, unless that Lease has been written since.
    private(set) var lockRefusal: (at: Moment, call: APICall, status: Int)?
    /// The exit statuses of the processes that ended without a cause.
    private(set) var suddenExits: [Int32] = []
    /// The user has sent a list that accepts any revision, which an API server may answer with an old one.
    var acceptsOldLists: Bool = false

    package init(_ exemptions: Exemptions, replicas: Int = 1, nodes: Set<String> = []) {
        (self.exemptions, self.replicas, reader) = (
            exemptions, ReplicaLog(replicas: replicas), FieldReader(nodes: nodes)
        )
        restart = RestartLog(exemptions)
    }

    var lastRepetition: (at: Moment, call: APICall)? {
        refusals.lastRepetition.flatMap { exemptions.covers(.repeats, of: $0.call.resource.groupResource) ? nil : $0 }
    }

    package mutating func arrive(_ call: APICall, from replica: Int = 0, at now: Moment) -> Arrival {
        let caller = replicas.arrive(from: replica, at: now)
        return Arrival(call: call, caller: caller, at: now, missingLock: replicas.missingLock(of: caller, at: now))
    }

    /// Records the answer to any request; `object` is the reply to a write. Returns whether the request was work that
    /// changed an object.
    @discardableResult
    package mutating func record(_ arrival: Arrival, status: Int, object: JSON = [:], at now: Moment) -> Bool {
        var call = arrival.call
        replicas.noteAnswer(to: arrival.caller, after: now - arrival.at)
        guard !exemptions.covers(call.resource.groupResource) || call.isLease else { return false }
        let hasSucceeded = (200..<300).contains(status)
        var named = call
        named.name = call.name ?? object.name.nonEmpty
        let hasChanged: Bool = call.isWork && hasSucceeded && isChange(named, object)
        // A write that changes only an exempt field is not in vain.
        let isIdle: Bool =
            call.isWork && hasSucceeded && !hasChanged && !exemptions.hasEntry(for: call.resource.groupResource)
        refusals.record(call, status: status, isIdle: isIdle, began: arrival.at, at: now)
        // A quota, or a namespace that is being deleted, gives 403 too.
        let isForbidden = status == 403 && (!call.isWrite || object["message"]?.string?.contains("User \"") == true)
        if isForbidden { refusals.forbid(call) }
        if call.isLease, call.isWrite, hasSucceeded { follow(arrival, lock: object, at: now) }
        if call.isLease, !hasSucceeded { lockRefusal = (now, call, status) }
        if call.isLease, call.isWrite, hasSucceeded, lockRefusal?.call.object == named.object { lockRefusal = nil }
        if call.isWrite { attempts += 1 }
        if call.isWork { deletions.record(call, status: status, object: object) }
        if call.isWork, hasSucceeded { countReplacements(call, status: status, object: object) }
        call = named
        guard hasChanged else {
            if call.isWork || isForbidden {
                journal.noteIdle(Journal.Attempt(call: call, refusal: hasSucceeded ? nil : status), at: now)
            }
            return false
        }
        changes += 1
        lastChange = (now, call)
        resources.insert(call.resource.groupResource)
        let name = object.name.isEmpty ? call.qualifiedName : FieldReader.name(of: object)
        let fields = call.verb == .delete ? [:] : reader.fields(of: [object], in: call.resource)
        let masked = call.verb == .delete ? [:] : reader.masked(among: fields, of: object, in: call.resource)
        let write = Journal.Write(
            number: changes, call: call, name: name, isCreation: status == 201 && call.subresource == nil,
            fields: fields, masked: masked)
        journal.add(write, at: now)
        if let lock = arrival.missingLock, writesWithoutLock[lock] == nil { writesWithoutLock[lock] = call }
        return true
    }

    /// Call it before `record`, with the workload as it was before that write.
    package mutating func learn(workload: JSON, of call: APICall) {
        replacements.learn(judged(workload, of: call), generation: workload.generation)
    }

    private mutating func countReplacements(_ call: APICall, status: Int, object: JSON) {
        replacements.record(call, status: status, object: judged(object, of: call), generation: object.generation)
    }

    private func judged(_ object: JSON, of call: APICall) -> JSON {
        let resource: String = call.resource.groupResource
        return exemptions.hasEntry(for: resource) ? exemptions.remainder(of: object, in: resource) : object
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

    private mutating func follow(_ arrival: Arrival, lock object: JSON, at now: Moment) {
        let call = arrival.call
        let lock = ElectionLock(
            resource: call.resource, namespace: call.namespace ?? "", name: call.name ?? object.name)
        guard replicas.follow(lock, call.verb == .delete ? [:] : object, by: arrival.caller, at: now) else { return }
        note("replica \(arrival.caller.replica + 1) holds \(lock)", at: now)
    }

    /// An operator may end until it has first changed an object, for example because its definitions are not there yet.
    package mutating func endProcess(of replica: Int = 0, status: Int32, at now: Moment) {
        if !replicas.end(replica, at: now), changes > 0, suddenExits.count < Self.exitsMax {
            suddenExits.append(status)
        }
        note("replica \(replica + 1) ends with status \(status)", at: now)
    }

    package mutating func note(_ text: String, at now: Moment) { journal.note(text, at: now) }

    mutating func noteIdle(_ text: String, at now: Moment) { journal.noteIdle(Journal.Line(at: now, text: text)) }
}
