// Reads the tree as text: rules for imports, sizes. Nothing is built for it. Package.swift has the module graph, and
// the compiler checks the imports against it.
import Foundation
import Testing

/// The checkout, found from this file.
let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent()

func swiftFiles(_ folders: [String]) throws -> [(path: String, text: String)] {
    try folders.flatMap { folder -> [(String, String)] in
        let base = root.appendingPathComponent(folder)
        let names = FileManager.default.enumerator(atPath: base.path)?.compactMap { $0 as? String } ?? []
        return try names.filter { $0.hasSuffix(".swift") }.sorted().map {
            ("\(folder)/\($0)", try String(contentsOf: base.appendingPathComponent($0), encoding: .utf8))
        }
    }
}

func imports(_ text: String) -> Set<String> {
    Set(
        text.split(separator: "\n").compactMap { line in
            let words = line.split(separator: " ").map(String.init)
            guard let at = words.firstIndex(of: "import"), at <= 1, at + 1 < words.count, !line.hasPrefix("//") else {
                return nil
            }
            return words[at + 1] == "struct" || words[at + 1] == "class" ? nil : words[at + 1]
        })
}

@Suite struct LayeringTests {
    /// The modules in a folder, which have the names of its subfolders.
    private func modules(in folder: String) throws -> Set<String> {
        let paths = try swiftFiles([folder]).map { $0.path.dropFirst(folder.count).split(separator: "/") }
        return Set(paths.filter { $0.count > 1 }.map { String($0[0]) })
    }

    private func expectNoImport(of modules: Set<String>, in folders: [String]) throws {
        #expect(!modules.isEmpty)
        for folder in folders {
            let files = try swiftFiles([folder])
            #expect(!files.isEmpty, "\(folder) has no Swift files")
            for (path, text) in files {
                let wrong = imports(text).intersection(modules)
                #expect(wrong.isEmpty, "\(path) imports \(wrong.sorted())")
            }
        }
    }

    private static let foundations = ["System", "Raft", "Net", "API", "KVStore", "Shared"].map { "Sources/\($0)" }

    @Test func `only the master's modules import the master's, and likewise for the worker`() throws {
        try expectNoImport(of: modules(in: "Sources/Master"), in: Self.foundations + ["Sources/Worker"])
        try expectNoImport(of: modules(in: "Sources/Worker"), in: Self.foundations + ["Sources/Master"])
    }

    @Test func `the cluster's modules import neither test tools nor the parser of flags`() throws {
        try expectNoImport(
            of: modules(in: "Sources/TestTools").union(modules(in: "chaos/Simulation")).union(["ArgumentParser"]),
            in: Self.foundations + ["Sources/Master", "Sources/Worker"])
    }

    @Test func `the test tools import neither a whole master nor a whole worker`() throws {
        try expectNoImport(
            of: ["Master", "Worker"], in: ["Sources/TestTools", "chaos", "bench", "Tests/Support/TestDisk"])
    }

    @Test func `the program's libraries know no flags, and neither a whole master nor a whole worker`() throws {
        let libraries = ["Program", "Machine", "DevCluster", "Admin"].map { "Sources/tern/\($0)" }
        try expectNoImport(of: ["ArgumentParser", "Master", "Worker"], in: libraries)
    }

    @Test func `commands leave the cluster's protocols to the libraries, and no library has a loop that waits`() throws
    {
        try expectNoImport(
            of: ["APIClient", "NetGRPC", "NetHTTP", "Protobuf", "Polling"], in: ["Sources/tern/Commands"])
        for (path, text) in try swiftFiles(["Sources/tern"]) {
            #expect(!text.contains(/\bdeadline\b|usleep/), "\(path): use Wait")
        }
    }

    @Test func `the API and the control loops know neither the store nor the API server`() throws {
        try expectNoImport(
            of: modules(in: "Sources/KVStore").union(["Raft", "Objects", "Kinds", "Access", "Admission", "APIServer"]),
            in: ["Sources/API", "Sources/Shared", "Sources/Master/Scheduler", "Sources/Master/Controllers"])
    }

    @Test func `pure cores import neither sockets nor Foundation`() throws {
        for (path, text) in try swiftFiles([
            "Sources/Raft", "Sources/KVStore/KVCore", "Sources/Net/NetDNS", "Sources/Net/Protobuf",
            "Sources/Worker/Pods", "chaos/Simulation/StoreSimulation", "Sources/TestTools/ChaosCore"
        ]) {
            let wrong = imports(text).filter { $0.hasPrefix("NIO") || $0.hasPrefix("Foundation") || $0 == "Dispatch" }
            #expect(wrong.isEmpty, "\(path) imports \(wrong.sorted())")
        }
    }

    @Test func `every controller is in the list of those that run`() throws {
        let list = try String(
            contentsOf: root.appendingPathComponent("Sources/Master/Controllers/Controllers.swift"), encoding: .utf8)
        var count = 0
        for (path, text) in try swiftFiles(["Sources/Master/Controllers"]) {
            for match in text.matches(of: /(?:struct|class|enum|extension) (\w+): ControllerArea/) {
                count += 1
                #expect(list.contains("\(match.output.1).self"), "\(path): \(match.output.1) never runs")
            }
        }
        #expect(count > 10)
    }

    @Test func `no file is longer than five hundred lines`() throws {
        for (path, text) in try swiftFiles(["Sources", "Tests", "chaos", "bench"]) {
            let lines = text.split(separator: "\n", omittingEmptySubsequences: false).count
            #expect(lines <= 501, "\(path) has \(lines) lines")
        }
    }

    @Test func `every source file says what it is`() throws {
        for (path, text) in try swiftFiles(["Sources", "chaos", "bench"]) {
            #expect(text.hasPrefix("//"), "\(path) has no opening comment")
        }
    }

    @Test func `errors are not swallowed`() throws {
        for (path, text) in try swiftFiles(["Sources"]) {
            let bare = text.split(separator: "\n").filter { !$0.trimmingCharacters(in: .whitespaces).hasPrefix("//") }
                .joined(separator: "\n")
            #expect(!bare.contains(/\btry\?/), "\(path) has try?")
            #expect(!bare.contains(/catch\s*\{\s*\}/), "\(path) has an empty catch")
        }
    }

    /// Each access would wrap the closure in two more thunks, without end.
    @Test func `no lock has a bare closure as its value`() throws {
        for (path, text) in try swiftFiles(["Sources"]) {
            #expect(!text.contains(/(Mutex|Shared)<\(?@Sendable/), "\(path): put the closure into a struct")
        }
    }

    @Test func `a TCP option is not set at the socket's own level, where its number means another one`() throws {
        for (path, text) in try swiftFiles(["Sources", "chaos"]) {
            #expect(!text.contains("socketOption(.tcp"), "\(path) asks for SO_DEBUG, which needs a capability")
        }
    }

    /// Swift takes these constants from Glibc or from CLinux, whichever another file of the same batch has used first.
    /// Batches differ with the number of cores, and between a first build and a later one.
    @Test func `a file that names a socket's type imports CLinux`() throws {
        for (path, text) in try swiftFiles(["Sources", "Tests", "chaos", "bench"])
        where text.contains("SOCK" + "_") && !path.hasPrefix("Tests/Support/TestSupport/") {
            #expect(imports(text).contains("CLinux"), "\(path) may fail to compile")
        }
    }

    @Test func `the tree names no machine's paths`() throws {
        for (path, text) in try swiftFiles(["Sources", "Tests", "chaos", "bench"]) {
            for word in ["/" + "root/", "/" + "work/main", "/" + "farm/"] {
                #expect(!text.contains(word), "\(path) contains \(word)")
            }
        }
    }
}
