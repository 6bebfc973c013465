// Pull secrets and image names, as the kubelet's `credentialprovider` and `distribution/reference` read them.
import API
import CRI
import Pods
import Testing

@Suite struct PullInputTests {
    private static let digest: String = String(repeating: "e3", count: 32)

    private func logins(_ configuration: JSON) -> [String] {
        var keyring = RegistryKeyring()
        keyring.add(configuration: configuration.serialized())
        return keyring.credentials(for: "r.example/a").map { "\($0.username):\($0.password)" }
    }

    @Test(arguments: 1...6) func `auth is read with and without padding and line breaks`(length: Int) {
        let login: String = "ann:" + String(repeating: "p", count: length)
        let padded: String = Base64.encode(login.utf8)
        for text in [padded, padded.filter { $0 != "=" }] {
            for auth in [text, "\(text.prefix(3))\r\n\(text.dropFirst(3))\n"] {
                #expect(logins(["auths": ["r.example": ["auth": .string(auth)]]]) == [login])
            }
        }
    }

    @Test func `fields are read in any case, a token needs no user, and auth needs a colon`() {
        #expect(logins(["Auths": ["r.example": ["Username": "ann", "PASSWORD": "p"]]]) == ["ann:p"])
        #expect(logins(["auths": ["r.example": ["password": "token"]]]) == [":token"])
        #expect(logins(["auths": ["r.example": ["auth": .string(Base64.encode("secret".utf8))]]]).isEmpty)
    }

    @Test func `the node's credentials come after the pod's, and do not hide them`() {
        var keyring = RegistryKeyring()
        let secret = PullSecret(namespace: "n", name: "s", uid: "u")
        keyring.add(["https://index.docker.io/v1/": ["username": "pod"], "r.example": ["username": "pod"]], of: secret)
        keyring.add(["docker.io": ["username": "node"], "r.example/team": ["username": "node"]])
        for image in ["team/app", "r.example/team/app"] {
            #expect(keyring.credentials(for: image).map(\.username) == ["pod", "node"])
        }
    }

    @Test(arguments: ["Registry/a", "[fd00::1]:5000/a", "a__b/c---d.e:_1", "a:1@sha256:\(digest)", "a_b.example/c"])
    func `an unusual image name is accepted`(name: String) { #expect(ImageName.isValid(name)) }

    @Test(arguments: [
        digest, "a..b", "a___b", "a_-b", "a:-1", "a@sha256:abc", "a@md5:\(digest)", "r.example:port/a", " r.example/a",
        "-r.example/a", "r.example/" + String(repeating: "a", count: 256)
    ])
    func `a name that no runtime can pull is refused`(name: String) { #expect(!ImageName.isValid(name)) }

    @Test func `random text is judged like the grammar of references`() throws {
        let (label, part) = ("[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?", "[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*")
        let grammar = try Regex(#"(\#(label)(\.\#(label))*(:[0-9]+)?/)?\#(part)(/\#(part))*(:\w[\w.-]*)?"#)
        let alphabet: [Character] = Array("aaab11A._-/:")
        var seed: UInt64 = 1
        let names: [String] = (0..<3000).map { number in
            String(
                (0...number % 9).map { _ -> Character in
                    seed = seed &* 6_364_136_223_846_793_005 &+ 1
                    return alphabet[Int(seed >> 33) % alphabet.count]
                })
        }
        let wrong: [String] = names.filter { ImageName.isValid($0) != ($0.wholeMatch(of: grammar) != nil) }
        #expect(wrong.prefix(10) == [])
    }
}
