// Reads the tree as text: the module graph of Package.swift, imports, sizes. Nothing is built for it.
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
    /// The modules of the project that each module may import; a row imports only modules of lower rows.
    static let allowed: [(folder: String, modules: Set<String>)] = [
        ("Sources/System", ["CLinux"]),
        ("Sources/Raft", []),
        ("Sources/API/API", ["CSchema", "Protobuf", "System"]),
        ("Sources/API/CEL", ["API", "System"]),
        ("Sources/API/APIClient", ["API", "NetHTTP", "NetPKI"]),
        ("Sources/Shared/Fencing", ["API", "System"]),
        ("Sources/Shared/Health", ["API", "Fencing", "System"]),
        ("Sources/Shared/ProcessLog", ["API", "NetHTTP"]),
        ("Sources/API/PodStreams", ["API", "NetHTTP"]),
        ("Sources/Net/NetPKI", ["System", "CChain"]),
        ("Sources/Net/NetDNS", []),
        ("Sources/Net/Protobuf", []),
        ("Sources/Net/NetPlaces", []),
        ("Sources/Net/NetBalancer", ["NetPlaces"]),
        ("Sources/Net/NetHTTP2", []),
        ("Sources/Net/NetGRPC", ["NetHTTP2", "Protobuf", "NetPKI", "NetPlaces"]),
        ("Sources/Net/NetHTTP", ["NetHTTP2", "NetPKI", "NetPlaces", "CDeflate", "System"]),
        ("Sources/Net/Tracing", ["NetHTTP", "NetPKI", "Protobuf"]),
        ("Sources/KVStore/KVCore", ["Raft"]),
        ("Sources/KVStore/KVDisk", ["KVCore", "Raft", "CSQLite"]),
        ("Sources/KVStore/KVReplica", ["KVCore", "KVDisk", "Raft", "NetPKI", "NetPlaces", "System"]),
        (
            "Sources/KVStore/KVEtcd",
            ["KVReplica", "System", "KVCore", "Raft", "NetGRPC", "NetHTTP", "NetPKI", "Protobuf"]
        ),
        ("Sources/KVStore/KVGateway", ["KVEtcd", "API", "NetGRPC", "Protobuf"]),
        ("Sources/Master/Scheduler", ["API", "CEL"]),
        ("Sources/Master/WhatIf", ["API", "Fencing", "Scheduler", "System"]),
        ("Sources/Master/Controllers", ["API", "Fencing", "System"]),
        ("Sources/Master/Operations", ["API", "Fencing", "Health", "System"]),
        (
            "Sources/Master/Objects",
            ["API", "CEL", "KVReplica", "KVCore", "Raft", "System", "Tracing", "CDeflate", "CSodium"]
        ),
        ("Sources/Master/Adoption", ["API", "KVCore", "KVEtcd", "NetPKI", "Objects", "Operations"]),
        ("Sources/Master/Recovery", ["API", "Fencing", "KVCore", "Objects", "Operations", "System"]),
        ("Sources/Master/Kinds", ["Objects", "System", "API", "CEL", "KVCore", "NetPKI"]),
        ("Sources/Master/Access", ["Kinds", "System", "Objects", "API", "CEL", "NetHTTP", "NetPKI"]),
        (
            "Sources/Master/Admission",
            ["Access", "Kinds", "Objects", "API", "CEL", "KVReplica", "KVCore", "Raft", "NetHTTP", "NetPKI"]
        ),
        (
            "Sources/Master/APIServer",
            [
                "Admission", "Access", "Kinds", "Objects", "API", "KVReplica", "KVCore", "Raft", "NetHTTP", "NetPKI",
                "CDescriptions", "PodStreams", "Tracing", "System"
            ]
        ),
        ("Sources/Worker/Proxy", ["API", "CLinux", "Network"]),
        ("Sources/Worker/Network", ["API", "CLinux", "System"]),
        ("Sources/Worker/DNSServer", ["API", "NetDNS", "NetPlaces"]),
        ("Sources/Worker/CRI", ["API", "NetGRPC", "Protobuf"]),
        ("Sources/Worker/Pods", ["CRI", "API", "System"]),
        (
            "Sources/Worker/NodeHost",
            ["Pods", "CRI", "API", "ProcessLog", "NetHTTP", "NetPKI", "Tracing", "System", "CLinux"]
        ),
        (
            "Sources/Worker/PodStorage",
            ["NodeHost", "Pods", "CRI", "API", "NetGRPC", "NetPKI", "Protobuf", "System", "CLinux"]
        ),
        (
            "Sources/Worker/Kubelet",
            [
                "PodStorage", "NodeHost", "Pods", "CRI", "API", "Fencing", "ProcessLog", "NetHTTP", "NetGRPC", "NetPKI",
                "Health", "PodStreams", "Protobuf", "Tracing", "System"
            ]
        ),
        ("chaos/Simulation", ["Raft", "KVCore", "KVDisk", "CSQLite"]),
        (
            "chaos/TestCluster",
            ["API", "APIClient", "ChaosCore", "LocalHosts", "NetBalancer", "NetHTTP", "NetPKI", "System", "Worker"]
        ),
        ("chaos/LocalHosts", ["API", "CLinux", "Operations", "System", "Worker"]),
        ("chaos/ChaosCore", []),
        ("chaos/Envtest", ["API", "NetHTTP", "System"]),
        ("chaos/Drill", ["API", "APIClient", "ChaosCore", "NetHTTP", "NetPKI", "System"])
    ]
    static let ours: Set<String> = [
        "Raft", "API", "APIClient", "CEL", "NetPKI", "NetDNS", "NetBalancer", "NetGRPC", "NetHTTP", "Protobuf",
        "KVCore", "KVDisk", "KVReplica", "KVEtcd", "KVGateway", "Objects", "Kinds", "Access", "Admission", "Scheduler",
        "Recovery", "Controllers", "APIServer", "Master", "Proxy", "NetHTTP2",
        "Network", "DNSServer", "CRI", "Pods", "Kubelet", "Worker", "Operations", "Simulation", "System", "CSchema",
        "CLinux", "Envtest",
        "CSQLite", "CDashboard", "CDeflate", "CSodium", "Tracing", "ChaosCore", "ProcessLog", "NetPlaces",
        "PodStreams", "CDescriptions", "CChain", "CBuild", "NodeHost", "PodStorage", "Fencing", "Drill", "Adoption",
        "LocalHosts", "Health", "WhatIf", "TestCluster"
    ]

    @Test(arguments: allowed.indices) func `a module imports only modules below it`(_ row: Int) throws {
        let (folder, modules) = Self.allowed[row]
        for (path, text) in try swiftFiles([folder]) {
            let wrong = imports(text).intersection(Self.ours).subtracting(modules).subtracting([
                String(folder.split(separator: "/").last ?? "")
            ])
            #expect(wrong.isEmpty, "\(path) imports \(wrong.sorted())")
        }
    }

    @Test func `pure cores import neither sockets nor Foundation`() throws {
        for (path, text) in try swiftFiles([
            "Sources/Raft", "Sources/KVStore/KVCore", "Sources/Net/NetDNS", "Sources/Net/Protobuf",
            "Sources/Worker/Pods", "chaos/Simulation", "chaos/ChaosCore"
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
        where text.contains("SOCK" + "_") && !path.hasPrefix("Tests/TestSupport/") {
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
