// The promises that must hold during a run, and the memory that they need. `check` runs after every committed write,
// `changed` after every start and end of a container, `sent` for every request. The first broken law ends the run.
import API

enum Law: String, CaseIterable, Sendable {
    case podCount = "no controller has more pods than it may have"
    case oneOrdinal = "no two pods of one StatefulSet ordinal run"
    case jobCount = "each completion of a Job counts once"
    case budget = "no eviction breaks a disruption budget"
    case placement = "no pod is bound to a node that cannot run it"
    case oneWriter = "no volume has writers on two nodes"
    case secondWriter = "no volume has a second writer before the first one's toleration ends"
    case originalsStay = "no original pod goes before its toleration ends, unless its user or its budget lets it"
    case dataStays = "no pod runs on a volume that has lost its data"
    case keepsRunning = "no fenced pod stops because masters fail"
    case moves = "a fenced pod leaves a lost node within 40 seconds"
    case staysReady = "no node that is well is taken for lost"
    case oneAddress = "no address is given twice"
    case ownership = "nothing is deleted that has an owner or a finalizer"
    case foreignCondition = "no kubelet removes a condition that another part gave to a pod"
    case deadEndpoint = "no Service sends to a dead pod for longer than promised"
    case settles = "a calm cluster becomes what its objects ask for"
    case rests = "a settled cluster writes nothing and no loop works in vain"
    case noCrash = "no part crashes"
}

struct Violation {
    var law: Law
    /// The name of the object in question.
    var subject: String
    var text: String
}

final class Laws: @unchecked Sendable {
    /// A controller may act on a spec that was replaced this long ago: two faults in a row can delay its cache.
    static let staleMax = 3 * Script.lagMax

    let truth: Truth
    let workers: [Worker]
    private let story: Story
    private(set) var violation: Violation?
    /// The cluster has settled, so that every write breaks a law.
    var isQuiet = false { didSet { if !isQuiet { quietReads = 0 } } }
    private var quietReads = 0

    /// Sizes that a workload had before, by its uid, and when each was replaced.
    var formerSizes: [String: [(size: Int, until: Milliseconds)]] = [:]
    /// The pods that succeeded, by the uid of their Job; false: the pod was being deleted, and need not count.
    var successes: [String: [String: Bool]] = [:]
    /// When a pod under the disruption budget lost its health other than by eviction.
    var losses: [Milliseconds] = []
    /// The revision at which an owner was deleted with the policy Orphan, by its uid.
    var orphanedAt: [String: Int64] = [:]
    /// The revision that created each object, by its uid.
    var createdAt: [String: Int64] = [:]
    /// Pods whose Node was deleted while they ran. The operator has then declared them dead, whatever they do.
    var abandoned: Set<String> = []
    /// Pods that a user removed without waiting for their containers.
    var forced: Set<String> = []
    /// When each pod's last container ended.
    var diedAt: [String: Milliseconds] = [:]
    /// When each node last had a taint for an outage.
    var taintedAt: [String: Milliseconds] = [:]
    var data: DataMemory = DataMemory()
    var faults: [(fault: Fault, time: ClosedRange<Milliseconds>)] = []
    /// The control plane may be late until this time.
    private(set) var disturbedUntil: Milliseconds = 0

    init(_ truth: Truth, _ workers: [Worker], _ story: Story) {
        (self.truth, self.workers, self.story) = (truth, workers, story)
    }

    func broken(_ law: Law, about subject: String, _ text: String) {
        if violation == nil { violation = Violation(law: law, subject: subject, text: text) }
    }

    func disturbed(for time: Milliseconds) { disturbedUntil = max(disturbedUntil, timeline.now + time) }

    func check(_ write: Write) {
        checkPodCount(write)
        checkMark(write)
        checkJobCount(write)
        checkBudget(write)
        checkPlacement(write)
        checkAddresses(write)
        checkOwnership(write)
        checkConditions(write)
        noteAbandoned(write)
        checkData(write)
    }

    func changed(_ container: Runtime.Container, on worker: Worker) {
        let pod = container.pod
        story.tell(
            "the container of \(pod.name) \(container.runs ? "starts" : "ends") on \(worker.name)", about: pod.name)
        diedAt[pod.uid] = container.runs ? nil : timeline.now
        if container.runs { checkExclusion(pod, on: worker) }
        if container.runs { checkVolume(of: pod) }
    }

    func checkEachSecond() {
        checkEndpoints()
        checkMoves()
        noteOutages()
    }

    /// Leases and the heartbeats of nodes go on in a settled cluster.
    func sent(_ request: Request, by writer: Writer) {
        guard isQuiet, request.resource != .leases, writer.role != .kubelet || request.resource != .nodes else {
            return
        }
        quietReads += 1
        guard request.isWrite || quietReads > 10 else { return }
        broken(.rests, about: request.name, "\(writer.text): \(request.text), although the cluster has settled")
    }
}
