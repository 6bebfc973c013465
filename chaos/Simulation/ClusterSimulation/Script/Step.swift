// One thing that a user does or that goes wrong. A step names its targets by role or by a number, so it stays valid
// when other steps of its script are left out.
import API

enum Action: Sendable {
    case deploy(App)
    case scale(App, Int64)
    case roll(App, ImageKind)
    /// `policy` is the propagation policy. The app's Service is deleted too.
    case delete(App, policy: String)
    /// `pod` counts among the app's pods, here and in the next four cases.
    case deletePod(App, pod: Int)
    /// Removes the object without waiting for its kubelet.
    case forceDelete(App, pod: Int)
    /// Takes a pod from its controller by removing its label.
    case relabel(App, pod: Int)
    /// Adds a finalizer to a pod and deletes the pod.
    case hold(App, pod: Int)
    case crashContainer(App, pod: Int)
    /// Asks for the eviction of each pod of the app.
    case evict(App)
    case drain(node: Int)
    /// Deletes the Node object, whether its machine runs or not.
    case deleteNode(Int)
    case deleteNamespace
    /// Two users ask for the same cluster IP or the same node port, through different masters.
    case claimAddress
    case install(Workload)
    case resize(Workload, Int64)
    /// Gives the workload a new image.
    case renew(Workload)
    case cordon(node: Int, Bool)
    /// Drains as Tern does: a replica is evicted when the request for its replacement has an answer.
    case replaceAndDrain(node: Int)
}

/// A master, named by its role at the time of the step.
enum MasterRole: String, CaseIterable, Sendable {
    case leader = "the leader"
    case follower = "a follower"
    case followers = "both followers"
}

/// A kind of write of the controllers or the scheduler.
enum LoopWrite: String, CaseIterable, Sendable {
    case podCreation = "creates a pod"
    case podDeletion = "deletes a pod"
    case binding = "binds a pod"
    case podPatch = "patches a pod"
    case otherCreation = "creates a ReplicaSet, an EndpointSlice or an attachment"

    func matches(_ request: Request) -> Bool {
        switch self {
        case .podCreation: request.createsPod
        case .podDeletion: request.verb == .delete && request.resource == .pods
        case .binding: request.subresource == "binding"
        case .podPatch: request.verb == .patch && request.resource == .pods
        case .otherCreation:
            request.verb == .create
                && [.replicaSets, .endpointSlices, AttachedVolume.attachments].contains(request.resource)
        }
    }
}

enum Fault: Sendable {
    /// The process is killed after this many further writes of the controllers and the scheduler.
    case kill(MasterRole, afterWrites: Int)
    case cutOff(MasterRole)
    /// The master's disk hangs.
    case stall(MasterRole)
    /// The disks of a majority hang, so nothing commits. It begins after this many further writes of the loops.
    case holdCommits(afterWrites: Int)
    /// The same, and it begins with the next write of this kind, whose outcome is therefore unknown to its loop.
    case holdWrite(LoopWrite)
    /// Leadership moves although every master is well.
    case election
    /// The watches of one kind deliver nothing to the master's loops.
    case lag(MasterRole, GroupVersionResource)
    case masterClock(MasterRole, ahead: Milliseconds)
    case nodeClock(Int, ahead: Milliseconds)
    case cutOffNode(Int)
    /// The node comes back without running containers.
    case powerOff(node: Int)
    case killKubelet(node: Int)
    /// The runtime loses its containers and their records.
    case runtimeForgets(node: Int)
    /// A webhook for new pods does not answer.
    case webhookHangs
    /// Requests and answers of kubelets, users and the volume driver are lost or late.
    case lossyNetwork
    /// All masters stop, and start again from a backup. `backup` counts among those that were made.
    case restore(backup: Int)

    /// Whether the control plane may be late or unable to act while the fault lasts.
    var disturbsMasters: Bool {
        switch self {
        case .nodeClock, .cutOffNode, .powerOff, .killKubelet, .runtimeForgets, .webhookHangs: false
        default: true
        }
    }
}

struct Step: Sendable {
    enum Content: Sendable {
        case action(Action)
        case backup
        case fault(Fault, lasts: Milliseconds)
    }

    /// The step's place in the whole script of its seed.
    var number = 0
    var round: Int
    /// Since the start of the round.
    var time: Milliseconds
    var content: Content

    var line: String { "step \(number), \(secondsText(time)) into round \(round + 1): \(text)" }

    var text: String {
        switch content {
        case .action(let action): action.text
        case .backup: "a backup is made"
        case .fault(.election, _): Fault.election.text
        case .fault(.runtimeForgets(let node), _): Fault.runtimeForgets(node: node).text
        case .fault(let fault, let lasts): "\(fault.text), for \(secondsText(lasts))"
        }
    }
}

func secondsText(_ time: Milliseconds) -> String {
    "\(time < 0 ? "-" : "")\(abs(time) / 1000).\(String(1000 + abs(time) % 1000).dropFirst()) s"
}

func nodeName(_ index: Int) -> String { "n\(index + 1)" }

extension Action {
    var text: String {
        switch self {
        case .deploy(let app): "a user deploys \(app.name)"
        case .scale(let app, let size): "a user scales \(app.name) to \(size)"
        case .roll(let app, let image): "a user gives \(app.name) a new image (\(image.rawValue))"
        case .delete(let app, let policy): "a user deletes \(app.name) (\(policy))"
        case .deletePod(let app, _): "a user deletes a pod of \(app.name)"
        case .forceDelete(let app, _): "a user deletes a pod of \(app.name) by force"
        case .relabel(let app, _): "a user removes the label of a pod of \(app.name)"
        case .hold(let app, _): "a user adds a finalizer to a pod of \(app.name) and deletes the pod"
        case .crashContainer(let app, _): "a container of \(app.name) crashes"
        case .evict(let app): "a user evicts every pod of \(app.name)"
        case .drain(let node): "a user drains \(nodeName(node))"
        case .deleteNode(let node): "a user deletes the Node \(nodeName(node))"
        case .deleteNamespace: "a user deletes the namespace"
        case .claimAddress: "two users ask for the same Service address"
        case .install(let workload): "a user deploys \(workload.text)"
        case .resize(let workload, let size): "a user scales \(workload.name) to \(size)"
        case .renew(let workload): "a user gives \(workload.name) a new image"
        case .cordon(let node, let isOn): "a user \(isOn ? "cordons" : "uncordons") \(nodeName(node))"
        case .replaceAndDrain(let node): "a user drains \(nodeName(node)), and asks for replacements first"
        }
    }
}

extension Fault {
    var text: String {
        switch self {
        case .kill(let role, let writes): "\(role.rawValue): killed after \(writes) further writes of the loops"
        case .cutOff(let role): "\(role.rawValue): cut off from the other masters"
        case .stall(let role): "\(role.rawValue): the disk hangs"
        case .holdCommits(let writes): "the disks of a quorum hang after \(writes) further writes of the loops"
        case .holdWrite(let write): "the disks of a quorum hang when a loop \(write.rawValue)"
        case .restore: "all masters stop, and a backup is restored"
        case .election: "leadership moves"
        case .lag(let role, let resource): "\(role.rawValue): the watch of \(resource.resource) lags"
        case .masterClock(let role, let ahead): "\(role.rawValue): the clock is off by \(secondsText(ahead))"
        case .nodeClock(let node, let ahead): "\(nodeName(node)): the clock is off by \(secondsText(ahead))"
        case .cutOffNode(let node): "\(nodeName(node)): cut off from the masters"
        case .powerOff(let node): "\(nodeName(node)): without power"
        case .killKubelet(let node): "\(nodeName(node)): the kubelet is dead"
        case .runtimeForgets(let node): "\(nodeName(node)): the runtime forgets its containers"
        case .webhookHangs: "a webhook for pods hangs"
        case .lossyNetwork: "the network loses and delays requests and answers"
        }
    }
}
