// Files with which an operator adds to the worker's own containerd.
import NodeSetup
import System
import Testing

struct RuntimeAdditionTests {
    private static let own = """
        version = 2
        root = "/own"
        [plugins."io.containerd.grpc.v1.cri"]
          sandbox_image = "pause"  # ours
          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
            runtime_type = "io.containerd.runc.v2"
        """

    private func merged(_ files: [String: String]) throws -> (text: String, problems: [String]) {
        var found: (String, [String]) = ("", [])
        let folder = "/tmp/tern-additions-\(UInt64.random(in: 0 ... .max))"
        defer { do { try Files.removeTree(folder) } catch { Issue.record(error) } }
        try Files.makeDirectory(folder)
        for (name, text) in files { try Files.write(text, to: "\(folder)/\(name)") }
        found = ContainerdDropIns(folder: folder).merged(into: Self.own)
        return found
    }

    @Test func `a further runtime stands beside the worker's own settings`() throws {
        let file = """
            version = 3
            root = "/other"
            [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runsc]
              runtime_type = "io.containerd.runsc.v1"
            [plugins."io.containerd.grpc.v1.cri"]
              enable_cdi = true
            """
        let (text, problems) = try merged(["50-gvisor.toml": file, "notes.txt": "[", "60.toml": "[debug]\nlevel='info'"]
        )
        #expect(problems == [])
        #expect(
            text == """
                "root" = "/own"
                "version" = 2
                ["debug"]
                "level" = 'info'
                ["plugins"."io.containerd.grpc.v1.cri"]
                "enable_cdi" = true
                "sandbox_image" = "pause"
                ["plugins"."io.containerd.grpc.v1.cri"."containerd"."runtimes"."runc"]
                "runtime_type" = "io.containerd.runc.v2"
                ["plugins"."io.containerd.grpc.v1.cri"."containerd"."runtimes"."runsc"]
                "runtime_type" = "io.containerd.runsc.v1"

                """)
    }

    @Test func `without additions the configuration stays as it is`() throws {
        #expect(try merged([:]).text == Self.own)
    }

    @Test func `a file with a byte order mark counts`() throws {
        let (text, problems) = try merged(["1.toml": "\u{FEFF}[debug]\nformat = \"json\""])
        #expect(problems == [] && text.contains("json"))
    }

    @Test func `a file with a mistake is left out and named, and the others count`() throws {
        let (text, problems) = try merged(["1.toml": "[debug]\nlevel =", "2.toml": "[debug]\nformat = \"json\""])
        #expect(problems.count == 1 && problems[0].hasSuffix("/1.toml: line 2: a value is missing"))
        #expect(text.contains("json"))
    }

    @Test func `lists, tables in a line and texts with signs are kept as they are written`() throws {
        let text = """
            a.b = [ "x#y", # a comment
              'z]' ]
            c = {d = "\\"", e = 1}
            "f.g" = \"\"\"
            # no comment
            \"\"\"
            """
        let tables = try TOMLTables(text)
        #expect(tables.values[["a", "b"]] == "[ \"x#y\", \n  'z]' ]")
        #expect(tables.values[["c"]] == "{d = \"\\\"\", e = 1}")
        #expect(tables.values[["f.g"]] == "\"\"\"\n# no comment\n\"\"\"")
        #expect(try TOMLTables(tables.text).values == tables.values)
    }

    @Test(arguments: [
        "a", "= 1", "a =", "a = 1\na = 2", "[a", "[a] b", "[[a]]\nb = 1", "a = \"x", "a = [1", "a = 1]", "a = \"x\\",
        "\"a\\n\" = 1", "a = '''x", "[]", "a..b = 1", "a = info"
    ]) func `what is no TOML is refused`(text: String) {
        #expect(throws: TOMLError.self) { try TOMLTables(text) }
    }
}
