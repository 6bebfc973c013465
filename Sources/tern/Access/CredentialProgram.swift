// Runs a kubeconfig's `exec` credential plugin (protocol client.authentication.k8s.io), such as those for OpenID
// Connect and clouds. The plugin is run again when its token expires.
import API
import NetPKI
import Operations
import Synchronization
import Worker

final class CredentialProgram: Sendable {
    private static let secondsMax = 120
    /// A token is renewed this many seconds before it expires.
    private static let marginSeconds = 10.0

    private struct Answer {
        var token: String?
        var certificate: String?
        var key: String?
        var end = Double.infinity
    }

    private let program: UserContext.Program
    private let answer: Mutex<Answer>

    init(_ program: UserContext.Program) throws {
        self.program = program
        answer = Mutex(try Self.ask(program))
    }

    /// The certificate that the program gave, if any.
    var identity: TLSIdentity? {
        get throws {
            let now = answer.withLock { $0 }
            guard let certificate = now.certificate, let key = now.key else { return nil }
            return try TLSIdentity(certificatePEM: certificate, keyPEM: key)
        }
    }

    /// The current token, renewed first if it is about to expire. If the plugin fails, the previous token is returned.
    var token: String? {
        answer.withLock { answer in
            if answer.end < Timestamp.nowSeconds() + Self.marginSeconds {
                do { answer = try Self.ask(program) } catch { complain("\(program.command): \(error)") }
            }
            return answer.token
        }
    }

    private static func ask(_ program: UserContext.Program) throws -> Answer {
        let question: JSON = [
            "apiVersion": .string(program.apiVersion), "kind": "ExecCredential", "spec": ["interactive": false]
        ]
        var variables = program.variables
        variables["KUBERNETES_EXEC_INFO"] = question.text
        let command = program.command.contains("/") ? program.command : Subprocess.find(program.command)
        guard let command else { throw CommandFailure("\(program.command) of the kubeconfig is not on PATH") }
        let ran = try Subprocess.converse(
            [command] + program.arguments, input: [], variables: variables, timeoutSeconds: secondsMax)
        guard ran.status == 0 else {
            throw CommandFailure("\(program.command) of the kubeconfig failed: \(ran.errors)")
        }
        let status = try JSON.parse(ran.output)["status"]
        var answer = Answer(
            token: status?["token"]?.string, certificate: status?["clientCertificateData"]?.string,
            key: status?["clientKeyData"]?.string)
        if let end = status?["expirationTimestamp"]?.string.flatMap({ Timestamp.parse($0) }) { answer.end = end }
        return answer
    }
}
