// What the user asks of a test, and what the program `tern` provides for it.
import NetPKI

package struct TestSettings: Sendable {
    let plan: TestPlan
    let command: [String]
    let exemptions: Exemptions
    /// Shell commands. With an operator, it is the tested user; otherwise the command is.
    package var operatorScript: String?
    package var checkScript: String?
    package var environment: [String: String] = [:]
    package var commandMilliseconds: Int = 600_000
    /// How long the verdicts may take to hold, after the command and the fault have ended.
    package var settleMilliseconds: Int = 90_000

    package init(plan: TestPlan, command: [String], exemptions: Exemptions) {
        (self.plan, self.command, self.exemptions) = (plan, command, exemptions)
    }
}

/// The masters of a test, with their identity and files.
package protocol TestMasters: ClusterHosts {
    var authority: CertificateAuthority { get }
    func log(of master: String) -> String
    /// Removes the data and the logs of the stopped masters.
    func erase() throws
    func kubeconfig(_ user: IssuedCertificate, port: Int) -> String
}

/// The certificates of a test. All rounds share them, because an RSA key takes long to make.
struct TestCredentials: Sendable {
    let server: ServerTLS
    let administrator: IssuedCertificate
    let client: ClientTLS

    init(_ authority: CertificateAuthority) throws {
        let serving = try authority.issue(
            CertificateSpec(
                commonName: "tern-test", dnsNames: ["localhost"], ipAddresses: ["127.0.0.1"], usages: [.server]))
        server = try ServerTLS(identity: try TLSIdentity(serving), clientCAPEM: authority.certificatePEM)
        administrator = try authority.issueRSA(
            CertificateSpec(commonName: "tern-admin", organizations: ["system:masters"], usages: [.client]))
        client = try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: try TLSIdentity(administrator))
    }
}

/// Everything that the rounds of a test share.
struct TestSite: Sendable {
    let settings: TestSettings
    let directory: TestDirectory
    let masters: any TestMasters
    let credentials: TestCredentials
    let clock: TestClock = TestClock()

    var testedKubeconfig: String { "\(directory.path)/.tern/tested-kubeconfig" }
    var shelteredKubeconfig: String { "\(directory.path)/.tern/kubeconfig" }

    func process(_ purpose: UserProcess.Purpose) -> UserProcess {
        let isTested = purpose == (settings.operatorScript == nil ? .command : .operator)
        return UserProcess(
            purpose, in: directory, kubeconfig: isTested ? testedKubeconfig : shelteredKubeconfig,
            environment: settings.environment)
    }
}
