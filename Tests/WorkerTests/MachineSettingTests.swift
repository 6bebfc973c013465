// The kernel's settings for the whole machine, on plain files in the kernel's place.
import Logging
import NodeSetup
import System
import Testing

struct MachineSettingTests {
    private static let names = [
        "vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys",
        "kernel/keys/root_maxbytes", "net/netfilter/nf_conntrack_max"
    ]
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    private func inKernel(_ values: [String], _ body: (String) throws -> Void) async throws {
        try await inScratch { folder in
            for (name, value) in zip(Self.names, values) {
                try Files.makeDirectory(Files.parent(of: "\(folder)/\(name)"))
                try Files.write("\(value)\n", to: "\(folder)/\(name)")
            }
            try body(folder)
        }
    }

    private func values(_ folder: String) throws -> [String] {
        try Self.names.map { try Files.text("\(folder)/\($0)").filter { !$0.isWhitespace } }
    }

    @Test func `a setting that changes later is repaired, unless the operator has reserved it`() async throws {
        try await inKernel(["0", "0", "10", "1", "1000000", "25000000", "262144"]) { folder in
            let settings = MachineSettings(folder: folder, processors: 2)
            let reserved = try #require(settings.differences(.require).first)
            #expect(reserved.part == "the kernel setting vm.overcommit_memory=1")
            #expect(throws: WorkerError.self) { try reserved.repair() }
            #expect(try values(folder).first == "0")
            for difference in settings.differences(.set) { try difference.repair() }
            #expect(try values(folder).first == "1" && settings.differences(.set).isEmpty)
        }
    }

    @Test func `settings are made where they are too little, and nothing is lowered`() async throws {
        try await inKernel(["0", "0", "0", "0", "200", "20000", "65536"]) { folder in
            try MachineSettings(folder: folder, processors: 8).apply(.set, logger)
            #expect(try values(folder) == ["1", "0", "10", "1", "1000000", "25000000", "262144"])
        }
        let more = ["1", "0", "-1", "1", "2000000", "50000000", "1048576"]
        try await inKernel(more) { folder in
            try MachineSettings(folder: folder, processors: 2).apply(.set, logger)
            #expect(try values(folder) == more)
            try MachineSettings(folder: folder, processors: 2).apply(.require, logger)
        }
    }

    @Test func `connection tracking is loaded where its settings are missing, and only there`() async throws {
        for (count, wanted) in [(6, [["modprobe", "nf_conntrack"]]), (7, [])] {
            try await inKernel(Array(repeating: "1", count: count)) { folder in
                var commands: [[String]] = []
                NetworkSettings.loadConntrackModule(in: folder, logger) { commands.append($0) }
                #expect(commands == wanted)
            }
        }
    }

    @Test func `a protected machine is not changed, and the command that it needs is told`() async throws {
        let old = ["0", "0", "10", "1", "1000000", "25000000", "131072"]
        try await inKernel(old) { folder in
            let settings = MachineSettings(folder: folder, processors: 1)
            #expect {
                try settings.apply(.require, logger)
            } throws: { "\($0)".hasSuffix("Run: sysctl -w vm.overcommit_memory=1") }
            let found = try values(folder)
            #expect(found == old)
        }
    }
}
