// Tokens of an outside issuer that runs beside the test, over real TLS.
import API
import APIServer
import Access
import Foundation
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Objects
import Synchronization
import Testing

/// An OpenID Connect issuer on the loopback address.
private final class LocalIssuer: Sendable {
    private struct State {
        var keys: [ServiceAccountKey] = []
        var isDead = false
        var fetches = 0
    }
    private let state = Mutex(State())
    private let server: HTTPServer
    let authority: CertificateAuthority
    let url: String

    init() async throws {
        authority = try CertificateAuthority.make(commonName: "issuer-ca")
        let serving = try authority.issue(CertificateSpec(commonName: "issuer", ipAddresses: ["127.0.0.1"]))
        let tls = try ServerTLS(certificatePEM: serving.certificatePEM, keyPEM: serving.keyPEM)
        let own = Mutex<LocalIssuer?>(nil)
        let service = HTTPClosureService { request, response in
            let answer = own.withLock { $0 }?.answer(request.path)
            response.send(
                status: answer == nil ? 503 : 200, headers: [], body: ByteBuffer(string: answer ?? ""))
        }
        server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: tls), service: service,
            group: MultiThreadedEventLoopGroup.singleton)
        url = "https://127.0.0.1:\(try await server.start())"
        own.withLock { $0 = self }
    }

    private func answer(_ path: String) -> String? {
        state.withLock { state in
            if state.isDead { return nil }
            if path != "/keys" { return "{\"issuer\":\"\(url)\",\"jwks_uri\":\"\(url)/keys\"}" }
            state.fetches += 1
            let keys = state.keys.map(\.publicKey.jwk)
            return "{\"keys\":[\(keys.joined(separator: ","))]}"
        }
    }

    func use(_ keys: [ServiceAccountKey]) { state.withLock { $0.keys = keys } }
    func die() { state.withLock { $0.isDead = true } }
    var fetches: Int { state.withLock { $0.fetches } }
    func stop() async { await server.stop(grace: .milliseconds(100)) }

    func token(_ key: ServiceAccountKey, _ more: JSON = [:]) throws -> String {
        var claims: JSON = [
            "iss": .string(url), "aud": "tern", "sub": "1234", "email": "jane@example.com", "email_verified": true,
            "groups": ["devs", "ops"], "exp": .int(Int64(Date().timeIntervalSince1970) + 600), "jti": "t1"
        ]
        for member in more.object?.members ?? [] { claims[member.key] = member.value }
        return try key.sign(claims: claims.serialized())
    }
}

@Suite(.serialized) struct OpenIDTests {
    private static let key = Result { try ServiceAccountKey.make(.rs256) }

    private func settings(_ issuer: LocalIssuer) throws -> AuthenticationSettings {
        let authority = issuer.authority.certificatePEM.split(separator: "\n").joined(separator: "\n        ")
        let text = """
            apiVersion: apiserver.config.k8s.io/v1
            kind: AuthenticationConfiguration
            jwt:
            - issuer:
                url: \(issuer.url)
                audiences: [tern, other]
                audienceMatchPolicy: MatchAny
                certificateAuthority: |
                    \(authority)
              claimValidationRules:
              - {expression: 'claims.email.endsWith("@example.com")', message: only our own}
              claimMappings:
                username: {expression: 'claims.email_verified ? "oidc:" + claims.email : ""'}
                groups: {claim: groups, prefix: "oidc:"}
                uid: {claim: sub}
                extra: [{key: example.com/tenant, valueExpression: 'claims.?tenant.orValue("")'}]
              userValidationRules:
              - {expression: '!user.username.startsWith("system:")', message: reserved}
            """
        return try AuthenticationSettings(file: try YAML.parse(Array(text.utf8)), disallowed: [])
    }

    private func server(_ issuer: LocalIssuer) async throws -> TestServer {
        let tokens = OpenIDTokens(
            try settings(issuer).issuers, group: MultiThreadedEventLoopGroup.singleton, logger: Logger(label: "test"))
        let server = try await TestServer(adjust: { $0.outsideTokens = tokens })
        try await server.letUsersAskWhoTheyAre()
        return server
    }

    private func whoami(_ server: TestServer, _ token: String) throws -> (status: Int, body: JSON) {
        let review: JSON = ["apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"]
        return try server.json(
            "POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", body: review, user: token)
    }

    @Test func `a token of the issuer names its user by the mappings`() async throws {
        let issuer = try await LocalIssuer()
        let key = try Self.key.get()
        issuer.use([key])
        let server = try await server(issuer)
        let answer = try whoami(server, try issuer.token(key, ["tenant": "blue"]))
        let user = answer.body["status", "userInfo"]
        #expect(answer.status == 201 && user?["username"] == "oidc:jane@example.com" && user?["uid"] == "1234")
        #expect(user?["groups"] == ["oidc:devs", "oidc:ops", "system:authenticated"])
        #expect(user?["extra", "example.com/tenant"] == ["blue"])
        #expect(user?["extra", "authentication.kubernetes.io/credential-id"] == ["JTI=t1"])
        let refused: [JSON] = [
            ["aud": "x"], ["exp": 1000], ["email": "jane@else.where"], ["email_verified": false],
            ["iss": "https://a.b"],
            ["nbf": .int(Int64(Date().timeIntervalSince1970) + 4000)]
        ]
        for claims in refused {
            #expect(try whoami(server, try issuer.token(key, claims)).status == 401, "\(claims.text)")
        }
        #expect(try whoami(server, try issuer.token(ServiceAccountKey.make(.rs256))).status == 401)
        let review: JSON = [
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview",
            "spec": ["token": .string(try issuer.token(key, ["email": "jane@else.where"]))]
        ]
        let reviewed = try server.json("POST", "/apis/authentication.k8s.io/v1/tokenreviews", body: review)
        #expect(reviewed.body["status", "error"]?.string?.contains("only our own") ?? false)
        await server.stop()
        await issuer.stop()
    }

    @Test func `a new key of the issuer is fetched with the first token that it signed`() async throws {
        let issuer = try await LocalIssuer()
        let key = try Self.key.get()
        issuer.use([key])
        let server = try await server(issuer)
        #expect(try whoami(server, try issuer.token(key)).status == 201)
        let next = try ServiceAccountKey.make(.es256)
        issuer.use([next])
        let before = issuer.fetches
        try await Task.sleep(for: .milliseconds(1100))
        #expect(try whoami(server, try issuer.token(next)).status == 201)
        #expect(issuer.fetches == before + 1)
        // The old key is withdrawn.
        #expect(try whoami(server, try issuer.token(key)).status == 401)
        await server.stop()
        await issuer.stop()
    }

    @Test func `an issuer that is down refuses its own tokens and nobody else's`() async throws {
        let issuer = try await LocalIssuer()
        issuer.die()
        let server = try await server(issuer)
        #expect(try whoami(server, try issuer.token(try Self.key.get())).status == 401)
        #expect(try whoami(server, "jane-token").status == 201)
        await server.stop()
        await issuer.stop()
    }

    @Test func `the flags mean the same as a file`() throws {
        var flags = OpenIDFlags()
        flags.issuerURL = "https://issuer.example.com"
        flags.clientID = "tern"
        flags.requiredClaims = ["hd=example.com"]
        #expect(try AuthenticationSettings(flags: flags, disallowed: []).issuers.count == 1)
        flags.algorithms = ["HS256"]
        #expect(throws: AuthenticationSettings.Problem.self) {
            try AuthenticationSettings(flags: flags, disallowed: [])
        }
        flags.algorithms = []
        flags.issuerURL = "http://issuer.example.com"
        let problem = #expect(throws: AuthenticationSettings.Problem.self) {
            try AuthenticationSettings(flags: flags, disallowed: [])
        }
        #expect(problem?.description.contains("URL scheme must be https") ?? false)
    }

    private static let good = """
        {issuer: {url: "https://a.b", audiences: [x]}, claimMappings: {username: {claim: sub, prefix: ""}}}
        """

    @Test(arguments: [
        ("[{}]", "jwt[0].issuer.url: Required value"),
        ("[\(good), \(good)]", "jwt[1].issuer.url: Duplicate value: \"https://a.b\""),
        (good.replacing("[x]", with: "[x, z]"), "audienceMatchPolicy must be MatchAny"),
        (good.replacing("[x]", with: "[x, y]"), "jwt[0].issuer.audiences[1]: Invalid value: true: must be a string"),
        (good.replacing("issuer:", with: "isuer: {}, issuer:"), "jwt[0].isuer: Forbidden: unknown field"),
        (good.replacing(", prefix: \"\"", with: ""), "jwt[0].claimMappings.username.prefix: Required value"),
        (good.replacing("claim: sub, prefix: \"\"", with: "expression: 'claims.'"), "compilation failed"),
        (good.replacing("claim: sub, prefix: \"\"", with: "expression: claims.email"), "claims.email_verified must be"),
        (good.replacing("https://a.b", with: "https://own"), "URL must not overlap with disallowed issuers")
    ]) func `a file with a fault is refused with its place`(_ jwt: String, _ expected: String) throws {
        let list = jwt.hasPrefix("[") ? jwt : "[\(jwt)]"
        let text = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt: \(list)"
        let problem = #expect(throws: AuthenticationSettings.Problem.self) {
            try AuthenticationSettings(file: try YAML.parse(Array(text.utf8)), disallowed: ["https://own"])
        }
        #expect(problem?.description.contains(expected) ?? false, "\(problem?.description ?? "")")
    }

    /// Tokens that another program signed, one for each algorithm.
    @Test func `every algorithm is verified, and only with a key of its own type`() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent().appendingPathComponent("Data/Golden/tokens/algorithms.json")
        let golden = try JSON.parse([UInt8](try Data(contentsOf: file)))
        let keys = WebKey.keys(golden)
        #expect(keys.count == 4)
        for algorithm in SignatureAlgorithm.allCases {
            let text = try #require(golden["tokens", algorithm.rawValue]?.string)
            let token = try #require(CompactToken(text))
            #expect(token.algorithm == algorithm)
            #expect(keys.filter { $0.hasSigned(token, algorithm) }.count == 1, "\(algorithm)")
            for other in SignatureAlgorithm.allCases where other != algorithm {
                #expect(!keys.contains { $0.hasSigned(token, other) }, "\(algorithm) as \(other)")
            }
            let parts = text.split(separator: ".")
            let changed = try #require(CompactToken("\(parts[0]).\(Base64URL.encode("{}".utf8)).\(parts[2])"))
            #expect(!keys.contains { $0.hasSigned(changed, algorithm) }, "\(algorithm)")
        }
    }
}
