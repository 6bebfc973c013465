import Envtest
import Testing

@Suite struct EnvtestFlagTests {
    private func flags(_ more: String...) throws(EnvtestError) -> ServerFlags {
        try ServerFlags(["--etcd-servers=http://127.0.0.1:1", "--cert-dir=/c"] + more)
    }

    @Test func `flags are read in each of Go's forms`() throws {
        let flags = try GoFlags(["--a=1=2", "", "--b", "x", "--c", "-v=4", "--d=", "--a"])
        #expect(flags.words == ["--a=1=2", "--b=x", "--c=true", "--v=4", "--a=true"])
        for word in ["x", "--", "--=1"] { #expect(throws: EnvtestError.self) { try GoFlags([word]) } }
    }

    @Test func `any words are refused, or read to flags that read the same again`() throws {
        let parts = ["--", "--a", "-", "=", "b", "", " ", "\u{301}"]
        var (state, read): (UInt64, Int) = (1, 0)
        func part() -> String {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return parts[Int(state >> 61)]
        }
        for _ in 0..<2000 {
            let words = (0..<3).map { _ in part() + part() + part() }
            guard case .success(let flags) = Result(catching: { try GoFlags(words) }) else { continue }
            read += 1
            #expect(try GoFlags(flags.words).words == flags.words, "\(words)")
        }
        #expect(read > 50)
    }

    @Test func `a suite's flags win over the defaults, and those without effect are named`() throws {
        let flags = try flags("--default-not-ready-toleration-seconds=5", "--feature-gates=A=true", "--tls-cert-file=x")
        let words = flags.master(dataDirectory: "/d")
        #expect(words.filter { $0.hasPrefix("--default-not") } == ["--default-not-ready-toleration-seconds=5"])
        #expect(words.contains("--bind-address=127.0.0.1") && !words.contains("--feature-gates=A=true"))
        #expect(flags.ignored == ["feature-gates"] && flags.certificateFile == "x")
    }

    @Test(arguments: ["--allow-privileged=false", "--etcd-servers=https://a:1", "--etcd-servers=http://a:1,http://b:1"])
    func `a setting that Tern cannot keep is refused`(_ flag: String) {
        #expect(throws: EnvtestError.self) { try flags(flag) }
    }
}
