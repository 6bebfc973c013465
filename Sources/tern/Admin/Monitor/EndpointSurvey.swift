// Which masters have answered through the cluster's registered endpoint, and the line of `tern doctor` for that. A
// balancer that leaves a master out works until the others fail, so no client notices the mistake earlier. No I/O.
import API
import Health
import Operations

struct EndpointSurvey {
    /// A balancer that chooses at random misses one of five masters in so many rounds once in 130,000 surveys.
    static let roundsMax: Int = 60
    static let unansweredRoundsMax: Int = 3

    /// One new connection to one address of the endpoint ends in one of these ways.
    enum Outcome: Sendable {
        case master(String)
        case failure(String)
    }

    /// `host:port`.
    let endpoint: String
    /// The masters that are ready. A balancer is right to leave out the others.
    private let expected: Set<String>
    /// Whether all addresses of the endpoint are those of masters, so that no balancer stands between.
    private let isDirect: Bool
    private var reached: Set<String> = []
    /// The reasons of the last round in which a connection failed.
    private var lastFailure: String?
    private var rounds: Int = 0
    private var unansweredRounds: Int = 0

    /// `addresses` are those of the endpoint's host, each as `address:port`.
    init(endpoint: String, addresses: [String], masters: [MasterEvidence]) {
        self.endpoint = endpoint
        expected = Set(masters.filter { $0.report?.isReady == true }.map(\.name))
        isDirect = Set(addresses).isSubset(of: masters.map { "\($0.host.bracketed):\($0.apiPort)" })
    }

    var isComplete: Bool {
        expected.isSubset(of: reached) || rounds >= Self.roundsMax || unansweredRounds >= Self.unansweredRoundsMax
    }

    /// Records a round, which has one outcome for each address.
    mutating func record(_ outcomes: [Outcome]) {
        unansweredRounds += 1
        var reasons: [String] = []
        for outcome in outcomes {
            switch outcome {
            case .master(let name):
                reached.insert(name)
                unansweredRounds = 0
            case .failure(let reason): reasons.append(reason)
            }
        }
        if !reasons.isEmpty { lastFailure = reasons.sorted().joined(separator: "; ") }
        rounds += 1
    }

    /// The line of `tern doctor`; nil if no master is ready, which other lines report.
    var finding: Finding? {
        guard !expected.isEmpty else { return nil }
        let subject = "API endpoint \(endpoint)", missed = expected.subtracting(reached).sorted()
        guard !missed.isEmpty else { return Finding(subject) }
        guard !reached.isEmpty else {
            return Finding(
                subject, "it leads from this machine to no master: \(lastFailure ?? "no answer")",
                remedy: "mend the balancer or the name, or register another: tern init --control-plane-endpoint HOST")
        }
        let evidence =
            "it leads to \(reached.sorted().joined(separator: ", ")), but not to \(missed.joined(separator: ", "))"
            + (lastFailure.map { "; a connection failed: \($0)" } ?? "")
        let remedy = "give the \(isDirect ? "endpoint a name with" : "balancer") the addresses of all masters"
        guard reached.count == 1, !isDirect else { return Finding(subject, evidence, remedy: remedy) }
        // A floating address, and a balancer that keeps a client on one master, rightly look like this.
        var note = Finding(subject)
        note.health = HealthFinding(
            name: "endpoint-one-master", subject: endpoint, level: .ok, since: 0, evidence: evidence,
            remedy: "\(remedy), unless it uses one master at a time on purpose")
        return note
    }
}
