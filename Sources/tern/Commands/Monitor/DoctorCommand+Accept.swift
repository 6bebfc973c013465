// The flags of `tern doctor` with which an operator accepts a finding, takes that back, and lists what is accepted.
import Admin
import ArgumentParser
import Daemons
import Health
import Program

struct AcceptArguments: ParsableArguments {
    @Option(
        help: .init("Exclude a finding (a failed check) from the health status. No checks run.", valueName: "finding"))
    var accept: String?
    @Option(help: .init("Include an accepted finding in the health status again. No checks run.", valueName: "finding"))
    var unaccept: String?
    @Option(
        help:
            """
            With --accept or --unaccept: only for this subject, such as a node; '*' is all. [default: for --accept, \
            the subjects that have the finding now; for --unaccept, all]
            """
    )
    var subject: String?
    @Option(
        name: .customLong("for"),
        help: "With --accept: how long the acceptance lasts, such as 2h or 7d. [default: for ever]")
    var length: TimeLength?
    @Flag(help: "List the accepted findings. No checks run.") var accepted: Bool = false

    /// nil without any of these flags.
    var change: Acceptance? {
        if let name = accept.flatMap({ FindingName(rawValue: $0) }) {
            return .accept(name, subject: subject, seconds: length?.seconds)
        }
        return unaccept.map { .takeBack($0, subject: subject) } ?? (accepted ? .list : nil)
    }

    func validate() throws {
        guard [accept != nil, unaccept != nil, accepted].count(where: { $0 }) <= 1 else {
            throw ValidationError("give only one of --accept, --unaccept and --accepted")
        }
        guard length == nil || (accept != nil && length?.milliseconds ?? 0 > 0) else {
            throw ValidationError("--for needs --accept, and a time above 0")
        }
        if let subject {
            guard accept != nil || unaccept != nil else {
                throw ValidationError("--subject needs --accept or --unaccept")
            }
            guard (1...AcceptedFindings.subjectBytesMax).contains(subject.utf8.count),
                !subject.contains(where: \.isNewline)
            else { throw ValidationError("--subject is one line of 1 to \(AcceptedFindings.subjectBytesMax) bytes") }
        }
        guard let accept, FindingName(rawValue: accept)?.canBeAccepted != true else { return }
        let names: [String] = FindingName.allCases.filter(\.canBeAccepted).map(\.rawValue).sorted()
        throw ValidationError("'\(accept)' cannot be accepted. These can: \(names.joined(separator: ", "))")
    }

}
