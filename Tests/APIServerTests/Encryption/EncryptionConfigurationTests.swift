// The file of `--encryption-provider-config`: what it means, and upstream's errors.
import KVCore
import Objects
import Testing

private let secret = "c2VjcmV0IGlzIHNlY3VyZSwgb3IgaXMgaXQ/IQo9PT0="

private func file(_ resources: String) -> [UInt8] {
    Array("apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources: \(resources)\n".utf8)
}

private func problem(_ resources: String) -> String {
    do { _ = try EncryptionConfiguration(text: file(resources), file: "e.yaml") } catch { return "\(error)" }
    return ""
}

@Suite struct EncryptionConfigurationTests {
    private static func keys(_ name: String, _ secret: String = secret) -> String {
        "{keys: [{name: \(name), secret: '\(secret)'}]}"
    }

    private static func ring(
        _ resources: String, missingKeys: Set<String> = [], hasEncryptedValues: Bool = true
    ) throws -> KeyRing {
        KeyRing(
            try EncryptionConfiguration(text: file(resources), file: "e.yaml"), missingKeys: missingKeys,
            hasEncryptedValues: { _ in hasEncryptedValues })
    }

    private static func writer(_ ring: KeyRing, _ key: String) -> String? {
        ring.writer(for: Key(key)).map { String(decoding: $0.prefix, as: UTF8.self) }
    }

    @Test func `the first provider of the most specific entry writes`() throws {
        let ring = try Self.ring(
            """
            [{resources: [secrets, widgets.example.com], providers: [{aescbc: \(Self.keys("a"))}, {identity: {}}]},
             {resources: [configmaps], providers: [{identity: {}}, {aesgcm: \(Self.keys("b"))}]},
             {resources: ['*.apps'], providers: [{aesgcm: \(Self.keys("c"))}]},
             {resources: ['*.*'], providers: [{secretbox: \(Self.keys("d", "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="))}]}]
            """)
        #expect(Self.writer(ring, "/registry/core/secrets/default/a") == "k8s:enc:aescbc:v1:a:")
        #expect(Self.writer(ring, "/registry/example.com/widgets/default/a") == "k8s:enc:aescbc:v1:a:")
        #expect(Self.writer(ring, "/registry/core/configmaps/default/a") == nil)
        #expect(Self.writer(ring, "/registry/apps/deployments/default/a") == "k8s:enc:aesgcm:v1:c:")
        #expect(Self.writer(ring, "/registry/core/pods/default/a") == "k8s:enc:secretbox:v1:d:")
        #expect(Self.writer(ring, "/tern/encryption/m1") == nil)
    }

    @Test func `a key that a master lacks encrypts nothing while there is another one`() throws {
        let both = "[{resources: [secrets], providers: [{aesgcm: \(Self.keys("new"))}, {aesgcm: \(Self.keys("old"))}]}]"
        let all = try Self.ring(both).fingerprints
        let old = try Self.ring("[{resources: [secrets], providers: [{aesgcm: \(Self.keys("old"))}]}]").fingerprints
        #expect(all.count == 2 && old.isSubset(of: all))
        let place = "/registry/core/secrets/default/a"
        #expect(Self.writer(try Self.ring(both), place) == "k8s:enc:aesgcm:v1:new:")
        #expect(Self.writer(try Self.ring(both, missingKeys: all.subtracting(old)), place) == "k8s:enc:aesgcm:v1:old:")
        #expect(Self.writer(try Self.ring(both, missingKeys: all), place) == "k8s:enc:aesgcm:v1:new:")
        #expect(
            Self.writer(try Self.ring(both, missingKeys: all, hasEncryptedValues: false), place) == nil,
            "encryption begins with a key that all masters have")
    }

    private static let refusals: [(resources: String, words: String)] = [
        ("[]", "resources: Required value: at least one resources is required"),
        (
            "[{resources: [secrets]}]",
            "resources[0].providers: Required value: at least one resources[0].providers is required"
        ),
        (
            "[{providers: [{identity: {}}]}]",
            "resources[0].resources: Required value: at least one resources[0].resources is required"
        ),
        (
            "[{resources: [secrets], providers: [{aesgcm: {keys: []}}]}]",
            "resources[0].providers[0].aesgcm.keys: Required value: at least one keys is required"
        ),
        (
            "[{resources: [secrets], providers: [{aesgcm: \(keys("a", "c2hvcnQ="))}]}]",
            "resources[0].providers[0].aesgcm.keys[0].secret: Invalid value: \"REDACTED\": secret is not of the "
                + "expected length, got 5, expected one of [16 24 32]"
        ),
        (
            "[{resources: [secrets], providers: [{secretbox: \(keys("a", "=="))}]}]",
            "resources[0].providers[0].secretbox.keys[0].secret: Invalid value: \"REDACTED\": secrets must be base64 "
                + "encoded"
        ),
        (
            "[{resources: [Secrets], providers: [{identity: {}}]}]",
            "resources[0].resources[0]: Invalid value: \"Secrets\": resource name should not contain capital letters"
        ),
        (
            "[{resources: ['*'], providers: [{identity: {}}]}]",
            "resources[0].resources[0]: Invalid value: \"*\": use '*.' to encrypt all the resources from core API "
                + "group or *.* to encrypt all resources"
        ),
        (
            "[{resources: [secrets, '*.'], providers: [{identity: {}}]}]",
            "resources[0].resources: Invalid value: [\"secrets\",\"*.\"]: using overlapping resources such as "
                + "'secrets' and '*.' in the same resource list is not allowed as they will be masked"
        ),
        (
            "[{resources: ['*.'], providers: [{identity: {}}]}, {resources: [secrets], providers: [{identity: {}}]}]",
            "error while building transformers: resource \"secrets\" is masked by earlier rule \"*.\""
        ),
        (
            "[{resources: [secrets], providers: [{kms: {apiVersion: v2, name: 'a:b', endpoint: 'unix:///k.sock'}}]}]",
            "resources[0].providers[0].kms.name: Invalid value: \"a:b\": invalid KMS provider name a:b, must not "
                + "contain ':'"
        ),
        (
            "[{resources: [secrets], providers: [{kms: {apiVersion: v2, name: a, endpoint: 'http://k'}}]}]",
            "resources[0].providers[0].kms.endpoint: Invalid value: \"http://k\": unsupported scheme \"http\" for KMS "
                + "provider, only unix is supported"
        ),
        (
            "[{resources: [secrets], providers: [{aesgcm: {key: []}}]}]",
            "error decoding encryption provider configuration file \"e.yaml\": strict decoding error: unknown field "
                + "\"resources[0].providers[0].aesgcm.key\""
        )
    ]

    @Test(arguments: refusals.indices) func `a faulty file is refused in upstream's words`(_ row: Int) {
        #expect(problem(Self.refusals[row].resources) == Self.refusals[row].words)
    }

    @Test func `no message shows a key`() {
        for wrong in [
            "[{resources: [secrets], providers: [{aesgcm: \(Self.keys("a")), aescbc: \(Self.keys("b"))}]}]",
            "[{resources: [secrets], providers: [{aesgcm: {keys: [{name: a, secret: ['\(secret)']}]}}]}]",
            "[{resources: [secrets], providers: [{aesgcm: {keys: ['\(secret)']}}]}]",
            "[{resources: [secrets], providers: [{secretbox: \(Self.keys("a", secret + secret))}]}]"
        ] {
            let words = problem(wrong)
            #expect(!words.isEmpty && !words.contains("c2Vjc"), "\(words)")
        }
    }
}
