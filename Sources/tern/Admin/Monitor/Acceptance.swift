// Changes the list of the findings that an operator has accepted, and reports it.
import API
import APIClient
import Health
import Program
import System

package enum Acceptance {
    /// Without a subject, the change is for all.
    case accept(FindingName, subject: String?)
    /// The name is text, because a newer build may have accepted it.
    case takeBack(String, subject: String?)
    case list

    private static let attemptsMax: Int = 5

    package func run(_ target: ClusterTarget) async throws -> CommandReport {
        let all = try await change(try await target.connect().client).all
        let lines = all.map {
            "accepted: \($0.name), for \($0.subject == AcceptedFindings.everySubject ? "every subject" : $0.subject)"
                .escapingControls
        }
        let entries: [JSON] = all.map { ["name": .string($0.name), "subject": .string($0.subject)] }
        return CommandReport(lines: all.isEmpty ? ["No finding is accepted."] : lines, ["accepted": .array(entries)])
    }

    /// Tries again if another operator changes the list meanwhile.
    private func change(_ client: RESTClient) async throws -> AcceptedFindings {
        let (namespace, name): (String, String) = (AcceptedFindings.namespace, AcceptedFindings.name)
        for _ in 1...Self.attemptsMax {
            let stored: JSON? = try await stored(client)
            let old = AcceptedFindings(configMap: stored ?? [:]), new: AcceptedFindings = try changed(old)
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

    private func stored(_ client: RESTClient) async throws -> JSON? {
        do throws(StatusError) {
            return try await client.get(.configMaps, namespace: AcceptedFindings.namespace, name: AcceptedFindings.name)
        } catch {
            if error.isNotFound { return .none }
            throw error
        }
    }

    func changed(_ old: AcceptedFindings) throws -> AcceptedFindings {
        var new = old
        switch self {
        case .list: break
        case .accept(let name, let subject):
            new.accept(name, subject: subject)
            guard new.all.count <= AcceptedFindings.entriesMax else {
                throw CommandFailure(
                    "at most \(AcceptedFindings.entriesMax) can be accepted: accept it without --subject")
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
