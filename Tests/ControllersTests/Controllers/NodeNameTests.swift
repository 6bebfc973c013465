// Which machine gets which node's name, and what a bootstrap token is good for.
import API
import Controllers
import Testing

struct NodeNameTests {
    private func request(_ uid: String) -> JSON { ["metadata": ["name": .string("csr-\(uid)"), "uid": .string(uid)]] }

    private func refusal(
        _ name: String, node: KnownNode? = nil, grant: GrantedNames.Grant? = nil, now: Int64 = epoch
    ) -> String? {
        let taken = TakenNames(names: ["localhost", "kubernetes"], masters: ["M1": ["10.0.0.11"]])
        return NodeNamePlan.refusal(name, for: request("new"), node: node, grant: grant, taken: taken, now: now)
    }

    private func four(isReady: Bool, silence: Int64) -> KnownNode {
        KnownNode(name: "four", address: "10.0.0.4", isReady: isReady, silence: silence)
    }

    @Test func `a node that lives keeps its name, and the refusal names the way for the same machine`() throws {
        let why = try #require(refusal("four", node: four(isReady: true, silence: 0)))
        #expect(
            why == "a node four exists at 10.0.0.4 and is Ready: choose another --name for this machine. If this "
                + "machine is that node, set up anew, or replaces it, run 'kubectl delete node four' first")
        let silent = try #require(refusal("four", node: four(isReady: false, silence: 40_000)))
        #expect(silent.contains("was there 40 s ago"))
    }

    @Test func `a name is free without a node, and five minutes after the node's last sign of life`() {
        #expect(refusal("four") == nil)
        #expect(refusal("four", node: four(isReady: false, silence: KnownNode.reservationMilliseconds)) == nil)
        #expect(refusal("four", node: four(isReady: true, silence: KnownNode.reservationMilliseconds)) != nil)
    }

    @Test(arguments: ["", "localhost", "kubernetes", "m1", "Four", "a_b"])
    func `no token is worth the name of a master or of another server`(_ name: String) {
        #expect(refusal(name) != nil)
    }

    @Test func `the refusal of a master's name says how the master's machine becomes a node`() {
        #expect(refusal("m1")?.contains("run 'tern worker --identity-dir PKI' without a token") == true)
    }

    @Test func `a name that a machine got a moment ago is taken until its node is deleted`() {
        var names = GrantedNames()
        names.record(GrantedNames.Grant(request("old"), at: epoch), for: "four")
        let grant = names.grant(for: "four", now: epoch + 10 * second)
        #expect(refusal("four", grant: grant, now: epoch + 10 * second)?.contains("kubectl delete csr csr-old") == true)
        #expect(refusal("four", grant: GrantedNames.Grant(request("new"), at: epoch)) == nil)
        let late = names.grant(for: "four", now: epoch + KnownNode.reservationMilliseconds)
        #expect(late == nil)
        names.record(GrantedNames.Grant(request("old"), at: epoch), for: "four")
        names.forget(node: "four")
        let freed = names.grant(for: "four", now: epoch)
        #expect(freed == nil)
    }

    @Test func `only one request for a name is decided at a time`() {
        var names = GrantedNames()
        let began = ["four", "four", "five"].map { names.begin($0) }
        #expect(began == [true, false, true])
        names.end("four")
        let again = names.begin("four")
        #expect(again)
    }

    private func secret(_ data: [String: String]) -> JSON {
        ["data": JSON(data.mapValues { Base64.encode(Array($0.utf8)) })]
    }

    @Test func `a token for one name and one use is used up by its first machine`() throws {
        let made = secret(TokenLimits(node: "w1", uses: 1).data)
        let limits = TokenLimits(made)
        #expect(limits == TokenLimits(node: "w1", uses: 1))
        #expect(limits.refusal(of: "a", for: "w2") != nil)
        #expect(limits.refusal(of: "a", for: "w1") == nil)
        let used = TokenLimits(try #require(limits.recordingUse("a", in: made)))
        #expect(used.refusal(of: "b", for: "w1")?.contains("used up") == true)
        // The masters may look at the same request twice.
        #expect(used.refusal(of: "a", for: "w1") == nil && used.recordingUse("a", in: made) == nil)
        #expect(used.text == "node w1, 0 of 1 uses left")
    }

    @Test func `a token without limits joins any number, one with a damaged limit none`() {
        let free = TokenLimits(secret(["token-id": "abcdef"]))
        #expect(free.refusal(of: "a", for: "w1") == nil && free.recordingUse("a", in: [:]) == nil && free.text.isEmpty)
        #expect(TokenLimits(secret(["tern-uses": "many"])).refusal(of: "a", for: "w1") != nil)
    }
}
