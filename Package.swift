// swift-tools-version: 6.2
// The module graph of Tern. A target imports only what its `dependencies` lead to: `make test` has the compiler
// check that, and Tests/ArchitectureTests checks the layers.
import PackageDescription

let strict: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .treatAllWarnings(as: .error),
    // A backtrace needs lines; the places of variables, which optimized code seldom has, slow the build down.
    .unsafeFlags(["-Xfrontend", "-gline-tables-only"], .when(configuration: .release))
]

/// Modules that run once or mostly wait. Without optimization they compile in a quarter of the time.
let unoptimized: Set<String> = [
    "tern", "Master", "Operations", "KVGateway", "Worker", "Kubelet", "PodStorage", "NodeHost", "Network", "chaos"
]

/// Modules that compute, but have no inner loop that gains from inlining. They compile a sixth faster for size.
let optimizedForSize: Set<String> = [
    "Controllers", "Admission", "Access", "Kinds", "Pods", "CRI", "Proxy", "DNSServer", "Simulation"
]

/// Without the second flag, a separate process checks an unoptimized module's declarations and macros once more.
let noOptimizer = ["-Onone", "-no-emit-module-separately-wmo"]

/// Assertions stay off, as in every other module of a release build.
let withoutOptimization: SwiftSetting = .unsafeFlags(
    noOptimizer + ["-assert-config", "Release"], .when(configuration: .release))

/// The settings of a target. A release build optimizes it for speed unless one of the lists above names it.
func settings(_ name: String) -> [SwiftSetting] {
    if unoptimized.contains(name) { return strict + [withoutOptimization] }
    return strict + (optimizedForSize.contains(name) ? [.unsafeFlags(["-Osize"], .when(configuration: .release))] : [])
}

/// The commit of this build, which the Makefile exports. It comes from the environment because SwiftPM caches this
/// manifest by its text and its environment: `Context.gitInformation` would keep the commit of the first build.
let stamp = (Context.environment["TERN_BUILD"] ?? "").filter { $0.isLetter || $0.isNumber || $0 == " " }

/// The programs contain Swift's runtime, so they start on a machine without Swift.
let staticRuntime: LinkerSetting = .unsafeFlags([
    "-static-stdlib", "-lCoreFoundation", "-l_FoundationCShims", "-l_FoundationCollections", "-l_FoundationICU",
    "-lswiftSynchronization"
])

/// The functions that `chaos/CVirtual` replaces in the program `tern-sim`.
let virtualized = [
    "clock_gettime", "swift_stdlib_random", "swift_dispatchEnqueueGlobal", "swift_dispatchEnqueueWithDeadline"
]

let nio: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let embedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let tls: Target.Dependency = .product(name: "NIOTLS", package: "swift-nio")
let posix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let http1: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let http2: Target.Dependency = .product(name: "NIOHTTP2", package: "swift-nio-http2")
let hpack: Target.Dependency = .product(name: "NIOHPACK", package: "swift-nio-http2")
let ssl: Target.Dependency = .product(name: "NIOSSL", package: "swift-nio-ssl")
let x509: Target.Dependency = .product(name: "X509", package: "swift-certificates")
let asn1: Target.Dependency = .product(name: "SwiftASN1", package: "swift-asn1")
let crypto: Target.Dependency = .product(name: "Crypto", package: "swift-crypto")
let cryptoExtras: Target.Dependency = .product(name: "_CryptoExtras", package: "swift-crypto")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let arguments: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let yams: Target.Dependency = .product(name: "Yams", package: "Yams")
/// SwiftPM warns about a pinned package that no target names. On Linux these dependencies have no effect.
let pinnedOnly: [Target.Dependency] = [
    .product(name: "Atomics", package: "swift-atomics", condition: .when(platforms: [.windows])),
    .product(name: "DequeModule", package: "swift-collections", condition: .when(platforms: [.windows])),
    .product(name: "SystemPackage", package: "swift-system", condition: .when(platforms: [.windows]))
]

/// Folders of targets that have a README of their own (SwiftPM wants it named).
let described: Set<String> = [
    "System", "Raft", "Net/NetGRPC", "Net/NetPKI", "Net/NetBalancer", "Net/NetHTTP", "Net/NetHTTP2", "Worker/CRI",
    "Worker/Pods", "Worker/NodeHost", "Worker/PodStorage", "Worker/Kubelet", "Master/Controllers",
    "Master/Objects", "Master/Kinds", "Master/Access", "Master/Admission", "Master/APIServer", "Master/Scheduler",
    "API/CEL"
]

/// A library target of ours at `Sources/<folder>`.
func module(_ name: String, in folder: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Sources/\(folder)",
        exclude: described.contains(folder) ? ["README.md"] : [], swiftSettings: settings(name))
}

/// A test target at `Tests/<name>`. Tests compute little themselves, so they are never optimized.
func tests(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, path: "Tests/\(name)",
        exclude: ["KVEtcdTests": ["Clients", "Transcripts"], "ClusterTests": ["Clients"]][name] ?? [],
        swiftSettings: strict + [.unsafeFlags(noOptimizer, .when(configuration: .release))])
}

let package = Package(
    name: "tern",
    products: [
        .executable(name: "tern", targets: ["tern", "CBuildStamp"]),
        .executable(name: "chaos", targets: ["chaos"]),
        .executable(name: "tern-store-sim", targets: ["StoreSimulation"]),
        .executable(name: "tern-sim", targets: ["ClusterSimulation"]),
        .executable(name: "bench", targets: ["bench"])
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-http2", exact: "1.46.0"),
        .package(url: "https://github.com/apple/swift-nio-ssl", exact: "2.37.6"),
        .package(url: "https://github.com/apple/swift-certificates", exact: "1.21.1"),
        .package(url: "https://github.com/apple/swift-asn1", exact: "1.7.4"),
        .package(url: "https://github.com/apple/swift-crypto", exact: "4.5.2"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/jpsim/Yams", exact: "6.2.2"),
        // Only the libraries above use these. They stand here so that every build of a commit has the same code.
        .package(url: "https://github.com/apple/swift-atomics", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-collections", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-system", exact: "1.8.1")
    ],
    targets: [
        // C
        .systemLibrary(
            name: "CSQLite", path: "Sources/KVStore/CSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"])]),
        .target(name: "CLinux", path: "Sources/Worker/CLinux"),
        .target(name: "CSchema", path: "Sources/API/CSchema", cSettings: [.unsafeFlags(["-std=c23"])]),
        .target(
            name: "CDashboard", path: "Sources/Master/CDashboard", exclude: ["page"],
            cSettings: [.unsafeFlags(["-std=c23"])]),
        .target(
            name: "CDescriptions", path: "Sources/Master/CDescriptions", exclude: ["descriptions.txt"],
            cSettings: [.unsafeFlags(["-std=c23"])]),
        .systemLibrary(name: "CSodium", path: "Sources/Master/CSodium", providers: [.apt(["libsodium-dev"])]),
        .target(name: "CChain", dependencies: [ssl], path: "Sources/Net/CChain"),
        .target(name: "CDeflate", path: "Sources/Net/CDeflate", linkerSettings: [.linkedLibrary("z")]),
        .systemLibrary(name: "CBuild", path: "Sources/CBuild/include"),
        // Only the product names this target: a Swift target that depended on it would be rebuilt for each commit.
        .target(
            name: "CBuildStamp", path: "Sources/CBuild/stamp", publicHeadersPath: ".",
            cSettings: [.define("TERN_BUILD", to: "\"\(stamp)\"")]),
        // System
        module("System", in: "System", ["CLinux"]),
        // Raft
        module("Raft", in: "Raft", []),
        // API
        module("API", in: "API/API", [yams, "CSchema", "Protobuf", "System"]),
        module("CEL", in: "API/CEL", ["API"]),
        module("APIClient", in: "API/APIClient", ["API", "NetHTTP", "NetPKI", nio, http1, logging]),
        module("ProcessLog", in: "API/ProcessLog", ["API", "NetHTTP", nio, logging]),
        module("PodStreams", in: "API/PodStreams", ["API", "NetHTTP", nio]),
        // Net
        module(
            "NetHTTP", in: "Net/NetHTTP",
            [
                nio, posix, tls, http1, http2, hpack, ssl, logging, "CDeflate", "NetHTTP2", "NetPKI", "NetPlaces",
                "System"
            ]),
        module("NetHTTP2", in: "Net/NetHTTP2", [nio, hpack]),
        module("NetGRPC", in: "Net/NetGRPC", [nio, posix, tls, http2, hpack, ssl, "NetHTTP2", "NetPKI", "NetPlaces"]),
        module("NetDNS", in: "Net/NetDNS", []),
        module("Protobuf", in: "Net/Protobuf", []),
        module("Tracing", in: "Net/Tracing", ["NetHTTP", "NetPKI", "Protobuf", nio, logging]),
        module("NetBalancer", in: "Net/NetBalancer", [nio, posix, logging, "NetPlaces"]),
        module("NetPlaces", in: "Net/NetPlaces", [nio]),
        module("NetPKI", in: "Net/NetPKI", ["System", "CChain", nio, x509, asn1, crypto, cryptoExtras, ssl]),
        // KVStore
        module("KVCore", in: "KVStore/KVCore", ["Raft"]),
        module("KVDisk", in: "KVStore/KVDisk", ["KVCore", "Raft", "CSQLite"]),
        module(
            "KVReplica", in: "KVStore/KVReplica",
            ["KVCore", "KVDisk", "Raft", "NetPKI", "NetPlaces", "System", nio, posix, ssl, logging]),
        module(
            "KVEtcd", in: "KVStore/KVEtcd",
            [
                "KVReplica", "KVCore", "Raft", "NetGRPC", "NetHTTP", "NetPKI", "Protobuf", nio, posix, crypto,
                cryptoExtras, logging
            ]),
        module(
            "KVGateway", in: "KVStore/KVGateway", ["KVEtcd", "API", "NetGRPC", "Protobuf", nio]),
        // Master
        module(
            "Objects", in: "Master/Objects",
            [
                "API", "CEL", "KVReplica", "KVCore", "Raft", "System", "Tracing", "CDeflate", "CSodium", nio, crypto,
                cryptoExtras
            ]),
        module("Kinds", in: "Master/Kinds", ["Objects", "API", "CEL", "KVCore", "NetPKI"]),
        module(
            "Access", in: "Master/Access",
            ["Kinds", "Objects", "API", "CEL", "NetHTTP", "NetPKI", nio, logging]),
        module(
            "Admission", in: "Master/Admission",
            [
                "Access", "Kinds", "Objects", "API", "CEL", "KVReplica", "KVCore", "Raft", "NetHTTP", "NetPKI", nio,
                http1, logging
            ]),
        module(
            "APIServer", in: "Master/APIServer",
            [
                "Admission", "Access", "Kinds", "Objects", "API", "KVReplica", "KVCore", "Raft", "NetHTTP", "NetPKI",
                "CDescriptions", "PodStreams", "Tracing", nio, posix, http1, crypto, logging
            ]),
        module("Scheduler", in: "Master/Scheduler", ["API", "CEL", logging]),
        module("Controllers", in: "Master/Controllers", ["API", logging]),
        module("Operations", in: "Master/Operations", ["API", "System", crypto]),
        module(
            "Master", in: "Master/Master",
            [
                "Access", "Admission", "Kinds", "Objects", "API", "APIClient", "ProcessLog", "APIServer", "Scheduler",
                "Controllers", "Operations",
                "KVReplica",
                "KVCore", "KVEtcd", "Protobuf",
                "Raft", "NetHTTP", "NetGRPC", "NetPKI", "System", "Tracing", "CDashboard", nio, posix, crypto, logging
            ]),
        // Worker
        module("CRI", in: "Worker/CRI", ["API", "NetGRPC", "Protobuf", nio, logging]),
        module("Pods", in: "Worker/Pods", ["CRI", "API", crypto]),
        module(
            "NodeHost", in: "Worker/NodeHost",
            ["Pods", "CRI", "API", "ProcessLog", "NetHTTP", "NetPKI", "Tracing", "System", "CLinux", nio, logging]),
        module(
            "PodStorage", in: "Worker/PodStorage",
            ["NodeHost", "Pods", "CRI", "API", "NetGRPC", "NetPKI", "Protobuf", "System", "CLinux", nio, logging]),
        module(
            "Kubelet", in: "Worker/Kubelet",
            [
                "PodStorage", "NodeHost", "Pods", "CRI", "API", "ProcessLog", "NetHTTP", "NetGRPC", "NetPKI",
                "PodStreams", "Protobuf", "Tracing", "System", nio, http1, logging
            ]),
        module("Proxy", in: "Worker/Proxy", ["API", "CLinux", "Network", logging]),
        module("Network", in: "Worker/Network", ["API", "CLinux", logging]),
        module("DNSServer", in: "Worker/DNSServer", ["API", "NetDNS", "NetPlaces", nio, posix, logging]),
        module(
            "Worker", in: "Worker/Worker",
            [
                "API", "APIClient", "ProcessLog", "Kubelet", "NodeHost", "Pods", "CRI", "Proxy", "Network",
                "DNSServer", "NetHTTP", "NetBalancer", "NetPKI", "Tracing", "System", "CLinux", nio, posix,
                http1, crypto, logging
            ]),
        // The executable
        .executableTarget(
            name: "tern",
            dependencies: [
                "Access", "Admission", "Objects", "API", "APIClient", "ProcessLog", "Master", "Operations", "Worker",
                "KVReplica", "KVEtcd", "KVGateway", "KVCore",
                "Raft", "NetHTTP", "NetGRPC", "NetPKI", "NetBalancer", "Protobuf", "Tracing", "CLinux",
                "System", "APIServer", "Controllers", "Scheduler", "DNSServer", "NetDNS", "Network", "CBuild",
                arguments, crypto,
                logging, nio, posix
            ],
            path: "Sources/tern", exclude: ["README.md"], swiftSettings: settings("tern"),
            linkerSettings: [staticRuntime]),
        // Chaos
        .target(name: "ChaosCore", path: "chaos/ChaosCore", swiftSettings: strict),
        .target(
            name: "Simulation", dependencies: ["Raft", "KVCore", "KVDisk", "CSQLite"], path: "chaos/Simulation",
            exclude: ["README.md"], swiftSettings: settings("Simulation")),
        .executableTarget(
            name: "StoreSimulation", dependencies: ["Simulation"], path: "chaos/StoreSimulation", swiftSettings: strict,
            linkerSettings: [staticRuntime]),
        .target(name: "CVirtual", path: "chaos/CVirtual"),
        .executableTarget(
            name: "ClusterSimulation",
            dependencies: [
                "API", "APIServer", "Access", "Objects", "Controllers", "Scheduler", "Kubelet", "NodeHost", "Pods",
                "CRI", "KVCore", "KVReplica", "Raft", "NetHTTP", "NetPKI", "System", "CVirtual", arguments, logging, nio
            ],
            path: "chaos/ClusterSimulation", exclude: ["README.md"], swiftSettings: strict,
            linkerSettings: [staticRuntime, .unsafeFlags(virtualized.flatMap { ["-Xlinker", "--wrap=\($0)"] })]),
        .executableTarget(
            name: "chaos",
            dependencies: [
                "ChaosCore", "API", "APIClient", "NetHTTP", "NetPKI", "Worker", arguments, crypto, logging, nio, posix
            ],
            path: "chaos/chaos", swiftSettings: settings("chaos"),
            linkerSettings: [staticRuntime]),
        // Bench
        .executableTarget(
            name: "bench", dependencies: ["NetGRPC", "Protobuf", "System", arguments, hpack, nio, posix, ssl],
            path: "bench/bench",
            swiftSettings: strict,
            linkerSettings: [staticRuntime]),
        // Tests
        .target(name: "TestSupport", dependencies: pinnedOnly, path: "Tests/TestSupport", swiftSettings: strict),
        .target(name: "TestDisk", dependencies: ["Worker"], path: "Tests/TestDisk", swiftSettings: strict),
        tests("ArchitectureTests", []),
        tests("SystemTests", ["System"]),
        tests("RaftTests", ["TestSupport", "Raft"]),
        tests("APITests", ["TestSupport", "API"]),
        tests("CELTests", ["CEL", "API"]),
        tests("KVCoreTests", ["KVCore", "Raft"]),
        tests("KVDiskTests", ["KVDisk", "KVCore", "Raft", "CSQLite"]),
        tests(
            "KVReplicaTests",
            [
                "TestSupport", "KVReplica", "KVDisk", "CSQLite", "KVCore", "Raft", "NetPKI", nio, posix, embedded,
                logging
            ]),
        tests(
            "KVEtcdTests",
            [
                "TestSupport", "KVEtcd", "KVGateway", "API", "KVReplica", "KVCore", "KVDisk", "Raft", "NetGRPC",
                "NetHTTP", "NetPKI", "Protobuf", "CSQLite", nio, posix, crypto, logging
            ]),
        tests(
            "NetTests",
            [
                "TestSupport", "NetHTTP", "NetGRPC", "NetDNS", "NetBalancer", "NetPKI", "NetPlaces", "Protobuf", nio,
                "NetHTTP2", embedded, posix, http1, hpack, ssl, logging
            ]),
        tests(
            "APIServerTests",
            [
                "Access", "Admission", "Kinds", "Objects", "TestSupport", "APIServer", "Controllers", "API",
                "APIClient", "KVReplica", "KVCore", "Raft", "NetHTTP",
                "NetPKI", "Protobuf", "Tracing", nio, embedded, posix, logging
            ]),
        tests(
            "ControllersTests",
            [
                "Access", "Admission", "Objects", "TestSupport", "Controllers", "Scheduler", "API", "APIServer",
                "KVReplica", "NetHTTP",
                "NetPKI", nio, posix,
                logging
            ]),
        tests(
            "WorkerTests",
            [
                "TestDisk", "TestSupport", "Kubelet", "PodStorage", "NodeHost", "Pods", "CRI", "Proxy", "Network",
                "DNSServer", "Worker", "API", "NetDNS", "NetGRPC", "NetHTTP", "Scheduler", "System",
                "NetPKI", "NetBalancer", "NetPlaces", "Protobuf", "Tracing", "CLinux", nio, posix, logging
            ]),
        tests("ChaosTests", ["ChaosCore"]),
        tests("SimulationTests", ["TestSupport", "Simulation", "KVCore", "KVDisk", "Raft"]),
        tests(
            "ClusterTests",
            [
                "TestSupport", "Worker", "Master", "Controllers", "Operations", "NetPKI", "API", "APIClient", "Raft",
                "ProcessLog", "NetHTTP", "NetGRPC", "Protobuf", nio, posix, logging
            ]),
        tests(
            "FuzzTests",
            [
                "Kinds", "Objects", "KVCore", "KVDisk", "KVReplica", "KVEtcd", "Raft", "API", "APIServer", "NetDNS",
                "NetGRPC", "NetPKI",
                "Protobuf",
                nio, embedded, posix, logging
            ]),
        tests("DurabilityTests", ["TestDisk", "TestSupport", "Worker", "NetGRPC", "Protobuf", nio, posix])
    ],
    swiftLanguageModes: [.v6]
)

/// `make check FILTER=...` names the test targets that it needs.
let wantedTests = (Context.environment["TERN_TEST_TARGETS"] ?? "").split(separator: " ").map(String.init)
if !wantedTests.isEmpty { package.targets.removeAll { $0.isTest && !wantedTests.contains($0.name) } }
