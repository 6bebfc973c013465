// Changes the list of the findings that an operator has accepted, and reports it.
import API
import APIClient
import Health
import NIOCore
import NetHTTP
import Program
import System

package enum Acceptance {
    /// Without a subject, it is for those that have the finding now. Without `seconds`, it does not expire.
    case accept(FindingName, subject: String?, seconds: Int?)
    /// The name is text, because a newer build may have accepted it.
    case takeBack(String, subject: String?)
    case list

    private static let attemptsMax: Int = 5

    package func run(_ target: ClusterTarget) async throws -> CommandReport {
        let connection = try await target.connect()
        let all = try await change(connection.client, subjects: try await subjects(connection)).all
        let lines = all.map {
            "accepted: \($0.name), for \($0.subject == AcceptedFindings.everySubject ? "every subject" : $0.subject)\($0.end.map { ", until \(Timestamp.text($0))" } ?? "")"
                .escapingControls
        }
        let entries: [JSON] = all.map {
            [
                "name": .string($0.name), "subject": .string($0.subject),
                "until": JSON(orNull: $0.end.map { Timestamp.text($0) })
            ]
        }
        return CommandReport(lines: all.isEmpty ? ["No finding is accepted."] : lines, ["accepted": .array(entries)])
    }

    /// The subjects to accept. Covering all would hide the next machine's fault too.
    private func subjects(_ connection: ClusterConnection) async throws -> [String] {
        guard case .accept(let name, let subject, _) = self else { return [] }
        if let subject { return [subject] }
        if name.hasOneSubject { return [AcceptedFindings.everySubject] }
        let response = try await connection.client.raw("GET", "\(Verdict.path)?format=json")
        let findings = Verdict(try JSON.parse(Array(response.body.readableBytesView)))?.findings ?? []
        let present = findings.filter { $0.name == name.rawValue }.map(\.part)
        guard !present.isEmpty else {
            throw CommandFailure(
                "nothing has the finding \(name.rawValue) now. Name a machine with --subject, or all with --subject '*'"
            )
        }
        return present
    }

    /// Tries again if another operator changes the list meanwhile.
    private func change(_ client: RESTClient, subjects: [String]) async throws -> AcceptedFindings {
        let (namespace, name): (String, String) = (AcceptedFindings.namespace, AcceptedFindings.name)
        for _ in 1...Self.attemptsMax {
            let stored: JSON? = try await client.find(.configMaps, namespace: namespace, name: name)
            let old = AcceptedFindings(configMap: stored ?? [:]),
                new: AcceptedFindings = try changed(old, subjects: subjects)
            if case .list = self { return new }
            if new == old { return new }
            do throws(StatusError) {
                if var object = stored {
                    object["data"] = new.entries
                    _ = try await client.update(.configMaps, namespace: namespace, name: name, object)
                } else {
                    _ = try await client.create(.configMaps, namespace: namespace, new.configMap)
                }
                return new
            } catch { if !error.isConflict && !error.isAlreadyExists { throw error } }
        }
        throw CommandFailure("something else keeps changing the ConfigMap \(namespace)/\(name)")
    }

    func changed(
        _ stored: AcceptedFindings, subjects: [String] = [], now: Double = Timestamp.nowSeconds()
    ) throws -> AcceptedFindings {
        let old = stored.inForce(at: now)
        var new = old
        switch self {
        case .list: break
        case .accept(let name, _, let seconds):
            for subject in subjects {
                new.accept(name, subject: subject, until: seconds.map { (now + Double($0)).rounded(.up) })
            }
            guard new.all.count <= AcceptedFindings.entriesMax else {
                throw CommandFailure(
                    "at most \(AcceptedFindings.entriesMax) can be accepted: accept it with --subject '*'")
            }
        case .takeBack(let name, let subject):
            new.takeBack(name, subject: subject)
            let staysAccepted = new.all.contains { $0.name == name && $0.subject == AcceptedFindings.everySubject }
            guard !staysAccepted, new != old || FindingName(rawValue: name) != nil else {
                let scope = subject.map { " for \($0) alone" } ?? ""
                throw CommandFailure("\(name) is not accepted\(scope): see tern doctor --accepted")
            }
        }
        return new
    }
}
