// Each master's service tries whether it could make the offsite backup. `OffsiteTrialPlan` says when it tries the
// stored settings. `OffsiteRequest` and `OffsiteAnswer` are keys of the store, by which `tern offsite enable` has new
// settings tried. No I/O.
import API
import Health

package struct OffsiteTrialPlan: Sendable {
    /// The facts on which a result depends. When they change, the result is void.
    package struct Subject: Hashable, Sendable {
        package var settings: OffsiteSettings
        package var hasPrograms: Bool

        package init(_ settings: OffsiteSettings, hasPrograms: Bool) {
            (self.settings, self.hasPrograms) = (settings, hasPrograms)
        }
    }

    package static let programs: [String] = ["age", "age-keygen", "rclone", "tar"]
    /// The pause after a trial that passed.
    package static let period: Duration = .seconds(6 * 3600)
    /// The pause after a failure doubles from the first to the second.
    package static let retryMin: Duration = .seconds(10)
    package static let retryMax: Duration = .seconds(300)
    /// An older result is unknown. A trial may have to wait for a backup that takes hours.
    package static let ageMax: Duration = period * 2

    private struct Result: Sendable {
        var subject: Subject
        var failure: String?
        var time: Duration
        var pause: Duration
    }

    private var last: Result?
    private var isRunning: Bool = false

    package init() {}

    /// Returns whether to start a trial. Here and below, `now` is the time since any fixed moment.
    package mutating func begin(_ subject: Subject, now: Duration) -> Bool {
        if let last, last.subject == subject, now < last.time + last.pause { return false }
        guard !isRunning else { return false }
        isRunning = true
        return true
    }

    /// The first text of a failure stays while it lasts, because rclone's has times and request IDs in it.
    package mutating func end(_ subject: Subject, failure: String?, now: Duration) {
        isRunning = false
        if failure != nil, let last, last.subject == subject, last.failure != nil {
            self.last = Result(
                subject: subject, failure: last.failure, time: now, pause: min(last.pause * 2, Self.retryMax))
        } else {
            last = Result(
                subject: subject, failure: failure, time: now, pause: failure == nil ? Self.period : Self.retryMin)
        }
    }

    package func outcome(for settings: OffsiteSettings, now: Duration) -> TrialOutcome {
        guard let last, last.subject.settings == settings, now - last.time < Self.ageMax else { return .unknown }
        return last.failure.map { .failed($0) } ?? .passed
    }
}

package struct OffsiteRequest: Hashable, Sendable {
    /// The request and all answers have keys that begin so.
    package static let prefix: String = "/tern/offsite/trial/"
    package static let key: String = prefix + "request"

    package let id: String
    package let settings: OffsiteSettings

    package init(id: String, _ settings: OffsiteSettings) { (self.id, self.settings) = (id, settings) }

    package init(_ tree: JSON) { self.init(id: tree["uid"]?.string ?? "", OffsiteSettings(tree["spec"] ?? [:])) }

    package var tree: JSON { ["uid": .string(id), "spec": settings.tree] }
}

/// A master writes it when it begins the trial, with an unknown outcome, and again when it has ended.
package struct OffsiteAnswer: Hashable, Sendable {
    /// What the answers to a request say so far. Each list is sorted by the masters' names.
    package struct Tally: Hashable, Sendable {
        /// One line for each master that failed.
        package var failures: [String] = []
        package var trying: [String] = []
        /// The masters that have not begun. They are down, or of a build that makes no trials.
        package var silent: [String] = []
        package var passed: [String] = []

        package init(_ answers: [OffsiteAnswer], to request: OffsiteRequest) {
            let answers: [OffsiteAnswer] = answers.filter { $0.id == request.id }
            for name in Set(answers.flatMap { $0.masters + [$0.trial.target] }).sorted() {
                switch answers.first(where: { $0.trial.target == name })?.trial.outcome {
                case .passed?: passed.append(name)
                case .failing(let found)?: failures.append("\(name): \(found.text)")
                case .unknown?: trying.append(name)
                case nil: silent.append(name)
                }
            }
        }
    }

    /// The ID of the request.
    package let id: String
    /// Its target is the master that answers.
    package let trial: MasterTrial
    /// The names of all masters, so that the command knows whose answers to wait for.
    package let masters: [String]

    package static func key(of master: String) -> String { "\(OffsiteRequest.prefix)answers/\(master)" }

    package init(to request: OffsiteRequest, by master: String, _ outcome: TrialOutcome, masters: [String]) {
        (id, trial, self.masters) = (request.id, MasterTrial(.backup, target: master, outcome), masters)
    }

    package init?(_ tree: JSON) {
        guard let id = tree["uid"]?.string, let trial = MasterTrial(tree) else { return nil }
        (self.id, self.trial, masters) = (id, trial, tree["names"]?.elements.compactMap(\.string) ?? [])
    }

    package var tree: JSON {
        var tree: JSON = trial.tree
        tree["uid"] = .string(id)
        tree["names"] = .array(masters.map { .string($0) })
        return tree
    }
}
