// etcd's error codes and messages, which clients compare. No other file defines them. A test checks that
// Tests/Data/Golden/store-calls.md lists each error with its call and the test that covers it.
import KVCore
import KVReplica
import NetGRPC
import Protobuf
import Raft

enum EtcdStatus {
    static let emptyKey = invalid("key is not provided")
    static let keyNotFound = invalid("key not found")
    static let badCompare = invalid("invalid compare")
    static let invalidSort = invalid("invalid sort option")
    static let valueProvided = invalid("value is provided")
    static let leaseProvided = invalid("lease is provided")
    static let tooManyOperations = invalid("too many operations in txn request")
    static let duplicateKey = invalid("duplicate key given in txn request")
    static let tooLarge = invalid("request is too large")
    static let badURLs = invalid("given member URLs are invalid")
    /// A client tried to write under `EtcdConfiguration.readOnlyPrefix`.
    static let readOnly = GRPCStatus(.permissionDenied, "etcdserver: permission denied")
    static let leaseNotFound = GRPCStatus(.notFound, "etcdserver: requested lease not found")
    static let leaseExists = precondition("lease already exists")
    static let leaseTTLTooLarge = GRPCStatus(.outOfRange, "etcdserver: too large lease TTL")
    static let compacted = GRPCStatus(.outOfRange, "etcdserver: mvcc: required revision has been compacted")
    static let future = GRPCStatus(.outOfRange, "etcdserver: mvcc: required revision is a future revision")
    static let noLeader = unavailable("no leader")
    static let timeout = unavailable("request timed out")
    static let stopped = unavailable("server stopped")
    static let tooManyRequests = exhausted("too many requests")
    static let noSpace = exhausted("mvcc: database space exceeded")
    static let tooManySnapshots = exhausted("too many snapshots at once")
    static let notLeader = precondition("not leader")
    static let badTransferee = precondition("bad leader transferee")
    static let memberNotFound = GRPCStatus(.notFound, "etcdserver: member not found")
    static let peerURLExists = precondition("Peer URLs already exists")
    static let notLearner = precondition("can only promote a learner member")
    static let learnerNotReady = precondition("can only promote a learner member which is in sync with leader")
    static let notEnoughStarted = precondition("re-configuration failed due to not enough started members")
    static let authNotEnabled = precondition("authentication is not enabled")
    static let witnessNeedsData = precondition("a witness needs two voting members with data beside it")
    static let oneWitness = precondition("the cluster has a witness already")
    static let noAuth = unsupported("users and roles are not supported: access is by client certificate")
    static let noDowngrade = unsupported("downgrade is not supported")
    /// A client tried to raise an alarm.
    static let noAlarmByHand = unsupported("alarms are raised by the store itself")
    /// This member's state is quarantined, and a replacement is being fetched from the leader.
    static let corrupt = GRPCStatus(.dataLoss, "etcdserver: corrupt cluster")
    static let corruptSnapshot = unavailable("the snapshot could not be read, try again")
    /// The error of a health check for an unknown service.
    static let unknownService = GRPCStatus(.notFound, "unknown service")
    /// A witness has no keys. This is the only error text after which etcd clients retry a write on the next endpoint.
    static let noKeysHere = GRPCStatus(.unavailable, "there is no address available")
    /// The client is gone and gets no answer.
    static let cancelled = GRPCStatus(.cancelled)

    // Errors of users and roles.
    static let denied = GRPCStatus(.permissionDenied, "etcdserver: permission denied")
    static let invalidToken = GRPCStatus(.unauthenticated, "etcdserver: invalid auth token")
    static let authFailed = invalid("authentication failed, invalid user ID or password")
    static let authChanged = invalid("revision of auth store is old")
    static let userEmpty = invalid("user name is empty")
    static let roleEmpty = invalid("role name is empty")
    static let permissionNotGiven = invalid("permission not given")
    static let invalidManagement = invalid("invalid auth management")
    static let userExists = precondition("user name already exists")
    static let userNotFound = precondition("user name not found")
    static let roleExists = precondition("role name already exists")
    static let roleNotFound = precondition("role name not found")
    static let roleNotGranted = precondition("role is not granted to the user")
    static let permissionNotGranted = precondition("permission is not granted to the role")
    static let noRootUser = precondition("root user does not exist")
    static let noRootRole = precondition("root user does not have root role")
    static let notCapable = precondition("users and roles need every member to run a version that supports them")
    static let tooManyUsers = exhausted("users and roles take too much space")
    static let noHashedPassword = unsupported("hashed passwords are not accepted")

    // Errors of locks and elections. etcd gives them no specific code.
    static let sessionExpired = GRPCStatus(.unknown, "mutex: session is expired")
    static let notElected = GRPCStatus(.unknown, "election: not leader")
    static let nobodyElected = GRPCStatus(.unknown, "election: no leader")
    static let noLeaderKey = GRPCStatus(.unknown, #""leader" field must be provided"#)

    // These end a whole Watch stream; clients then resume every watch.
    static let slowWatcher = unavailable("watcher is too slow")
    static let stateReplaced = unavailable("the member's state was replaced")
    static let permissionEnded = unavailable("the permission of a watch has ended")
    static let unreadablePast = unavailable("the past cannot be read from this member's disk now")

    // The reasons for cancelling a single watch: sent within the stream, without a code.
    static let emptyWatch = reason("mvcc: watcher range is empty")
    static let duplicateWatch = reason("mvcc: duplicate watch ID provided on the WatchStream")
    static let fullStream = reason("etcdserver: too many watches on one stream")
    static let fullMember = reason("etcdserver: too many watches on this member")

    private static func invalid(_ text: String) -> GRPCStatus { GRPCStatus(.invalidArgument, "etcdserver: \(text)") }

    private static func precondition(_ text: String) -> GRPCStatus {
        GRPCStatus(.failedPrecondition, "etcdserver: \(text)")
    }

    private static func unavailable(_ text: String) -> GRPCStatus { GRPCStatus(.unavailable, "etcdserver: \(text)") }

    private static func exhausted(_ text: String) -> GRPCStatus {
        GRPCStatus(.resourceExhausted, "etcdserver: \(text)")
    }

    private static func unsupported(_ text: String) -> GRPCStatus { GRPCStatus(.unimplemented, "etcdserver: \(text)") }

    /// Only marks a text as a cancel reason, for the test that compares this file with the documentation.
    private static func reason(_ text: String) -> String { text }

    static func malformed(_ error: ProtobufError) -> GRPCStatus {
        GRPCStatus(.internal, "grpc: error unmarshalling request: \(error)")
    }

    static func hashFailed(_ error: any Error) -> GRPCStatus { GRPCStatus(.internal, "password hash: \(error)") }

    /// A refusal as the reason of a cancelled watch. etcd's clients compare it with this text.
    static func watchReason(_ status: GRPCStatus) -> String {
        let code = "\(status.code)"
        return "rpc error: code = \(code.prefix(1).uppercased())\(code.dropFirst()) desc = \(status.message)"
    }

    static func unknownMethod(_ path: String) -> GRPCStatus { GRPCStatus(.unimplemented, "unknown method \(path)") }

    /// The error with its message but without its code, as etcd's locks and elections pass on errors of the store.
    static func withoutCode(_ status: GRPCStatus) -> GRPCStatus { GRPCStatus(.unknown, status.message) }

    static func status(_ error: ProposeError) -> GRPCStatus {
        switch error {
        // Writes of etcd clients are never fenced (tied to a leadership). Like `noLeader`, it means "not executed".
        case .noLeader, .fenced: noLeader
        case .unknownOutcome: timeout
        case .tooLarge: tooLarge
        case .overloaded: tooManyRequests
        case .noSpace: noSpace
        case .stopped: stopped
        case .refused(let refusal): status(refusal)
        }
    }

    static func status(_ refusal: Refusal) -> GRPCStatus {
        switch refusal {
        case .compacted: compacted
        case .future: future
        case .leaseNotFound: leaseNotFound
        case .leaseExists: leaseExists
        case .duplicateKey: duplicateKey
        case .keyNotFound: keyNotFound
        case .emptyKey: emptyKey
        case .tooManyOperations, .nestedTooDeep: tooManyOperations
        case .tooManyLeases, .tooManySessions, .tooManyMembers: tooManyRequests
        case .authChanged: authChanged
        // These concern Tern's own log entries and sessions, and have no counterpart in etcd.
        case .malformed, .unsupportedVersion, .sessionExpired, .serialTooOld: timeout
        }
    }

    static func status(_ refusal: AuthRefusal) -> GRPCStatus {
        switch refusal {
        case .userEmpty: userEmpty
        case .userExists: userExists
        case .userNotFound: userNotFound
        case .roleEmpty: roleEmpty
        case .roleExists: roleExists
        case .roleNotFound: roleNotFound
        case .roleNotGranted: roleNotGranted
        case .permissionNotGranted: permissionNotGranted
        case .noRootUser: noRootUser
        case .noRootRole: noRootRole
        case .invalidManagement: invalidManagement
        }
    }

    static func status(_ error: ReadError) -> GRPCStatus {
        switch error {
        case .compacted: compacted
        case .future: future
        }
    }
}
