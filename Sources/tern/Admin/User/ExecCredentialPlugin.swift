// Runs a kubeconfig's `exec` credential plugin (protocol client.authentication.k8s.io), such as those for OpenID
// Connect and clouds. The plugin is run again when its token expires.
import API
import NetPKI
import Operations
import Program
import Synchronization
import System

final class ExecCredentialPlugin: Sendable {
    private static let timeoutSeconds = 120
    /// A token is renewed this many seconds before it expires.
    private static let renewalMarginSeconds = 10.0

    private struct Credentials {
        var token: String?
        var certificate: String?
        var key: String?
        /// In seconds since the epoch.
        var expiresAt = Double.infinity
    }

    /// The kubeconfig's `exec` entry: command, arguments and environment variables.
    private let program: UserContext.Program
    private let credentials: Mutex<Credentials>

    init(_ program: UserContext.Program) throws {
        self.program = program
        credentials = Mutex(try Self.runPlugin(program))
    }

    /// The client certificate that the plugin returned, if any.
    var identity: TLSIdentity? {
        get throws {
            let current = credentials.withLock { $0 }
            guard let certificate = current.certificate, let key = current.key else { return nil }
            return try TLSIdentity(certificatePEM: certificate, keyPEM: key)
        }
    }

    /// The current token, renewed first if it is about to expire. If the plugin fails, the previous token is returned.
    var token: String? {
        credentials.withLock { credentials in
            if credentials.expiresAt < Timestamp.nowSeconds() + Self.renewalMarginSeconds {
                do { credentials = try Self.runPlugin(program) } catch { printError("\(program.command): \(error)") }
            }
            return credentials.token
        }
    }

    private static func runPlugin(_ program: UserContext.Program) throws -> Credentials {
        let request: JSON = [
            "apiVersion": .string(program.apiVersion), "kind": "ExecCredential", "spec": ["interactive": false]
        ]
        var variables = program.variables
        variables["KUBERNETES_EXEC_INFO"] = request.text
        let command = program.command.contains("/") ? program.command : Subprocess.find(program.command)
        guard let command else { throw CommandFailure("\(program.command) of the kubeconfig is not on PATH") }
        let result = try Subprocess.runWithInput(
            [command] + program.arguments, input: [], variables: variables, timeoutSeconds: timeoutSeconds)
        guard result.status == 0 else {
            throw CommandFailure("\(program.command) of the kubeconfig failed: \(result.errors)")
        }
        let status = try JSON.parse(result.output)["status"]
        var credentials = Credentials(
            token: status?["token"]?.string, certificate: status?["clientCertificateData"]?.string,
            key: status?["clientKeyData"]?.string)
        if let expiresAt = status?["expirationTimestamp"]?.string.flatMap({ Timestamp.parse($0) }) {
            credentials.expiresAt = expiresAt
        }
        return credentials
    }
}
