// Folders of a module depend on each other in one direction only, as modules do: whoever reads a folder need not know
// the folders above it. The files directly in a module's folder count as a folder, too.
import Foundation
import Testing

/// The folders of one module, and the types of each other that they use.
struct ModuleFolders {
    /// A file uses a type of another folder. Both paths begin at the module's folder.
    struct Use: Hashable {
        var file: String
        var type: String
        var home: String

        var folder: String { Self.folder(file) }
        var homeFolder: String { Self.folder(home) }

        /// "": the module's own.
        static func folder(_ path: String) -> String { (path as NSString).deletingLastPathComponent }
    }

    let path: String
    /// By the folder that uses, then by the one that is used.
    private var uses: [String: [String: [Use]]] = [:]
    /// Uses that were left out.
    private(set) var known: [Use] = []

    /// `isKnown`: leaves uses out.
    init(_ path: String, _ files: [String: SourceTypes], isKnown: (Use) -> Bool = { _ in false }) {
        self.path = path
        let homes = Self.homes(files)
        var outer: [String: Set<String>] = [:]
        for types in files.values {
            for (type, names) in types.inner { for name in names { outer[name, default: []].insert(type) } }
        }
        for (file, types) in files {
            let folder = Use.folder(file)
            for name in types.used {
                guard let home = homes[name], home.folder != folder, !types.hidden.contains(name),
                    outer[name]?.isDisjoint(with: types.opened) != false
                else { continue }
                let use = Use(file: file, type: name, home: home.file)
                if isKnown(use) {
                    known.append(use)
                } else {
                    uses[folder, default: [:]][home.folder, default: []].append(use)
                }
            }
        }
    }

    /// Where each type is declared, unless two folders have one of its name.
    private static func homes(_ files: [String: SourceTypes]) -> [String: (file: String, folder: String)] {
        var homes: [String: (file: String, folder: String)] = [:]
        var twice: Set<String> = []
        for (file, types) in files {
            let folder = Use.folder(file)
            for name in types.declared {
                if let other = homes[name], other.folder != folder { twice.insert(name) }
                homes[name] = (file, folder)
            }
        }
        return homes.filter { !twice.contains($0.key) }
    }

    /// The shortest way by uses, which may lead back to its start; nil: there is none.
    func way(from start: String, to end: String) -> [String]? {
        var before: [String: String] = [:]
        var next = [start]
        while !next.isEmpty {
            var later: [String] = []
            for folder in next {
                for used in (uses[folder] ?? [:]).keys.sorted() where before[used] == nil {
                    before[used] = folder
                    later.append(used)
                }
            }
            if before[end] != nil { break }
            next = later
        }
        guard var last = before[end] else { return nil }
        var way = [last, end]
        while last != start, let folder = before[last] {
            way.insert(folder, at: 0)
            last = folder
        }
        return way
    }

    /// One short cycle for each group of folders that need each other, with the uses of each step.
    func cycles() -> [[[Use]]] {
        let ways = uses.keys.sorted().compactMap { way(from: $0, to: $0) }
        var seen: Set<String> = []
        var cycles: [[[Use]]] = []
        for way in ways.sorted(by: { ($0.count, $0[0]) < ($1.count, $1[0]) }) where seen.isDisjoint(with: way) {
            seen.formUnion(way)
            cycles.append(
                zip(way, way.dropFirst()).compactMap {
                    uses[$0]?[$1]?.sorted { ($0.file, $0.type) < ($1.file, $1.type) }
                })
        }
        return cycles
    }

    /// The step that is easiest to cut stands first.
    static func text(_ cycle: [[Use]], in path: String) -> String {
        func name(_ folder: String) -> String { folder.isEmpty ? "." : folder }
        let start = cycle.indices.min { cycle[$0].count < cycle[$1].count } ?? 0
        let lines = (cycle[start...] + cycle[..<start]).map { uses in
            let use = uses[0]
            let others = uses.count > 1 ? " and \(uses.count - 1) more" : ""
            return "\n  \(name(use.folder)) -> \(name(use.homeFolder)): "
                + "\(use.file) uses \(use.type) of \(use.home)\(others)"
        }
        return "folders of \(path) need each other:" + lines.joined()
    }
}

@Suite struct FolderTests {
    /// A use that closes a cycle all the same. The list may only become shorter.
    private struct KnownUse {
        var file: String
        var types: Set<String>
    }

    private static let known = [
        // The checker keeps the functions that it chose in the tree of the expression.
        KnownUse(file: "Sources/API/CEL/Syntax/Expression.swift", types: ["Overload"]),
        // A value has a case for each type of the libraries, and for the variables of a policy, which are programs.
        KnownUse(
            file: "Sources/API/CEL/Values/CELValue.swift",
            types: ["AddressRange", "AuthorizerValue", "CELVariables", "NamedFormat", "SemanticVersion"]),
        KnownUse(file: "Sources/API/CEL/Types/CELSchema.swift", types: ["AuthorizerType"]),
        // The environment compiles, and each step of a compilation looks up names in it.
        KnownUse(file: "Sources/API/CEL/Checking/Checker.swift", types: ["CELEnvironment"]),
        KnownUse(file: "Sources/API/CEL/Checking/LiteralChecks.swift", types: ["CELEnvironment"]),
        KnownUse(file: "Sources/API/CEL/Cost/CostEstimator.swift", types: ["CELEnvironment"]),
        KnownUse(file: "Sources/API/CEL/Evaluation/Planner.swift", types: ["CELEnvironment"]),
        // The file of the filter for volumes also declares the part of a pod that the filter reads.
        KnownUse(file: "Sources/Master/Scheduler/Views/SchedulingPod.swift", types: ["PodClaim"])
    ]

    /// The modules that Package.swift names.
    private static func modules() throws -> [ModuleFolders] {
        let package = try String(contentsOf: root.appendingPathComponent("Package.swift"), encoding: .utf8)
        let paths = package.matches(of: /"((?:Sources|chaos|bench)\/[^"]+)"/).map { String($0.output.1) }
        return try paths.map { path in
            var files: [String: SourceTypes] = [:]
            for (file, text) in try swiftFiles([path]) {
                let types = SourceTypes(text)
                #expect(types.openBraces == 0, "\(file): its braces cannot be followed")
                files[String(file.dropFirst(path.count + 1))] = types
            }
            return ModuleFolders(path, files) { use in
                known.contains { $0.file == "\(path)/\(use.file)" && $0.types.contains(use.type) }
            }
        }
    }

    @Test func `folders of a module use each other in one direction only`() throws {
        let modules = try Self.modules()
        #expect(modules.count > 30)
        for module in modules {
            for cycle in module.cycles() { Issue.record("\(ModuleFolders.text(cycle, in: module.path))") }
        }
        for known in Self.known {
            let module = modules.first { known.file.hasPrefix("\($0.path)/") }
            for type in known.types.sorted() {
                let use = module?.known.first { "\(module?.path ?? "")/\($0.file)" == known.file && $0.type == type }
                let isNeeded = use.map { module?.way(from: $0.homeFolder, to: $0.folder) != nil } ?? false
                #expect(isNeeded, "\(known.file) needs no exception for \(type) any more: remove it from the list")
            }
        }
    }

    private func folders(_ files: [String: String]) -> [String] {
        let module = ModuleFolders("M", files.mapValues { SourceTypes($0) })
        return module.cycles().map { ModuleFolders.text($0, in: "M") }
    }

    @Test func `a cycle is told with a type and two files for each step`() {
        let files = [
            "Low/Item.swift": "struct Item { let shop: Shop?, guest: Guest? }\nenum Colour {}",
            "High/Shop.swift": "struct Shop { var items: [Item] = []; let colour: Colour }",
            "Guest.swift": "final class Guest {}\nextension Shop {}"
        ]
        #expect(
            folders(files) == [
                """
                folders of M need each other:
                  Low -> High: Low/Item.swift uses Shop of High/Shop.swift
                  High -> Low: High/Shop.swift uses Colour of Low/Item.swift and 1 more
                """
            ])
    }

    @Test func `names in comments and texts, and names with another meaning, are no uses`() {
        let low = #"""
            // Shop
            struct Item { /* Shop */
                let texts = ["Shop", #"\(Shop.self) " Shop"#, "\"Shop", "\\"]
                let pattern = #/"Shop/#, other = /"Shop/
                struct Kind {}
                func first<Seller: Hashable>(_ sellers: [Seller]) -> Market.Shop? { nil }
                func share(_ count: Int) -> Int { count / 2 }
            }
            private struct Guest {}
            let guest = Guest()
            """#
        let high = """
            struct Shop { let item: Item }
            struct Seller {}
            struct Guest {}
            struct Kind {}
            struct Twice {}
            """
        let other = "extension Item { func same(_ kind: Kind) -> Twice? { nil } }"
        let files = [
            "Low/Item.swift": low, "High/Shop.swift": high, "Low/Other.swift": other, "Twice.swift": "enum Twice {}"
        ]
        #expect(folders(files) == [])
        let text = low + "\nlet text = \"\"\"\n    \\(\"\\(Shop.self)\")\n    \"\"\""
        #expect(SourceTypes(text).openBraces == 0)
        #expect(folders(files.merging(["Low/Item.swift": text]) { $1 }).count == 1)
    }
}
