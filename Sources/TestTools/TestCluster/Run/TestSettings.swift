// What the user asks of a test, and what the program `tern` provides for it.
import NetPKI

package struct TestSettings: Sendable {
    let plan: TestPlan
    let command: [String]
    let exemptions: Exemptions
    /// Shell commands. With an operator, it is the tested user; otherwise the command is.
    package var operatorScript: String?
    package var setupScripts: [String] = []
    package var checkScripts: [String] = []
    package var replicas: Int = 1
    /// The identity of the tested user; nil is an administrator.
    package var account: TestAccount?
    package var environment: [String: String] = [:]
    package var commandMilliseconds: Int = 600_000
    /// How long the verdicts may take to hold, after the command and the fault have ended.
    package var settleMilliseconds: Int = 90_000
    /// With a budget, the test searches: it starts rounds in the order of `FaultSearch` for this long.
    package var budgetMilliseconds: Int?
    /// The number of rounds at a time; nil leaves it to the test.
    package var jobs: Int?
    /// Whether a round needs all masters even if no fault strikes a host.
    package var alwaysHasAllMasters: Bool = false
    package var keepsFailedCluster: Bool = false

    package init(plan: TestPlan, command: [String], exemptions: Exemptions) {
        (self.plan, self.command, self.exemptions) = (plan, command, exemptions)
    }
}

/// A ServiceAccount. The tested user gets a certificate with its name and groups, which RBAC treats as it does a token.
package struct TestAccount: Sendable {
    let user: String
    let groups: [String]

    /// `text` is `NAMESPACE/NAME`, or a name in the namespace `default`.
    package init(_ text: String) throws(TestObstacle) {
        let parts = (text.contains("/") ? text : "default/" + text).split(
            separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy({ $0.wholeMatch(of: #/[a-z0-9][-a-z0-9.]{0,252}/#) != nil }) else {
            throw TestObstacle("'\(text)' is not NAMESPACE/NAME of a ServiceAccount")
        }
        user = "system:serviceaccount:\(parts[0]):\(parts[1])"
        groups = ["system:serviceaccounts", "system:serviceaccounts:\(parts[0])"]
    }
}

/// The masters of a round, with their identity and files.
package protocol TestMasters: ClusterHosts {
    var authority: CertificateAuthority { get }
    func log(of master: String) -> String
    func kubeconfig(_ user: IssuedCertificate, port: Int) -> String
    /// The masters of a new cluster with the same keys. They are not started.
    func sibling(masters: Int, in directory: TestDirectory) throws -> Self
}

/// The certificates of a test. All rounds share them, because an RSA key takes long to make.
struct TestCredentials: Sendable {
    let server: ServerTLS
    let administrator: IssuedCertificate
    let tested: IssuedCertificate
    let client: ClientTLS

    init(_ authority: CertificateAuthority, account: TestAccount?) throws {
        let serving = try authority.issue(
            CertificateSpec(
                commonName: "tern-test", dnsNames: ["localhost"], ipAddresses: ["127.0.0.1"], usages: [.server]))
        server = try ServerTLS(identity: try TLSIdentity(serving), clientCAPEM: authority.certificatePEM)
        administrator = try authority.issueRSA(
            CertificateSpec(commonName: "tern-admin", organizations: ["system:masters"], usages: [.client]))
        let own = account.map { CertificateSpec(commonName: $0.user, organizations: $0.groups, usages: [.client]) }
        tested = try own.map { try authority.issueRSA($0) } ?? administrator
        client = try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: try TLSIdentity(administrator))
    }
}

/// Everything that the rounds of a test share. The directory and the masters here only hold the keys.
struct TestSite: Sendable {
    let settings: TestSettings
    let directory: TestDirectory
    let masters: any TestMasters
    let credentials: TestCredentials
    let clock: TestClock = TestClock()
    let input: RecordedInput = RecordedInput()
}
