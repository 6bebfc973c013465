// The flags of `tern doctor` with which an operator accepts a finding, takes that back, and lists what is accepted.
import API
import APIClient
import ArgumentParser
import Health
import System

struct AcceptArguments: ParsableArguments {
    private static let attemptsMax: Int = 5

    @Option(help: .init("Let a finding no longer count for the verdict, and check nothing.", valueName: "finding"))
    var accept: String?
    @Option(help: .init("Let an accepted finding count again, and check nothing.", valueName: "finding"))
    var unaccept: String?
    @Option(help: "With --accept or --unaccept: only for this subject, such as a node. [default: for all]")
    var subject: String?
    @Flag(help: "List the accepted findings, and check nothing.") var accepted: Bool = false

    var isGiven: Bool { accept != nil || unaccept != nil || accepted }

    func validate() throws {
        guard [accept != nil, unaccept != nil, accepted].count(where: { $0 }) <= 1 else {
            throw ValidationError("give only one of --accept, --unaccept and --accepted")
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

    /// Makes the change, and prints what is accepted then.
    func run(_ client: RESTClient, asJSON: Bool) async throws {
        let result: AcceptedFindings = try await change(client)
        if asJSON {
            let entries: [JSON] = result.all.map { ["name": .string($0.name), "subject": .string($0.subject)] }
            let document: JSON = ["accepted": .array(entries)]
            return printLine(document.text)
        }
        if result.all.isEmpty { printLine("No finding is accepted.") }
        for entry in result.all {
            let scope: String = entry.subject == AcceptedFindings.everySubject ? "every subject" : entry.subject
            printLine("accepted: \(entry.name), for \(scope)".escapingControls)
        }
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

    private func changed(_ old: AcceptedFindings) throws -> AcceptedFindings {
        var new: AcceptedFindings = old
        if let name = accept.flatMap({ FindingName(rawValue: $0) }) { new.accept(name, subject: subject) }
        guard new.all.count <= AcceptedFindings.entriesMax else {
            throw CommandFailure("at most \(AcceptedFindings.entriesMax) can be accepted: accept it without --subject")
        }
        guard let unaccept else { return new }
        new.takeBack(unaccept, subject: subject)
        guard new != old else {
            let scope: String = subject.map { " for \($0) alone" } ?? ""
            throw CommandFailure("\(unaccept) is not accepted\(scope): see tern doctor --accepted")
        }
        return new
    }
}
