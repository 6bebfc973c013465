// A development cluster in a folder of its own, made from the program of this build, and driven as a person drives it:
// with `tern` and the real kubectl. Its names carry a hash of the folder's path, so that it meets no other cluster of
// the machine. It takes itself down; what an earlier run that was killed has left is taken down first.
import API
import Glibc
import System
import TestSupport
import Testing

struct TestClusterError: Error, CustomStringConvertible {
    var description: String
}

final class TestCluster: Sendable {
    @TaskLocal static var current: TestCluster?

    static let prefix = "/tmp/tern-cluster-test-"
    let folder: String
    let hash: String
    let binary: String
    /// The hosts' logs after the end, for the reader of a failure.
    private let logs: String
    private let environment: [String: String]

    /// The folder of the kubectl on PATH; `make test` sees to it that there is one.
    static var tools: String? {
        guard let found = Subprocess.find("kubectl"), Files.exists(found), let slash = found.lastIndex(of: "/") else {
            return nil
        }
        return String(found[..<slash])
    }

    static var isPossible: Bool { Abilities.canMakeHosts && TernProgram.path != nil && tools != nil }

    /// Programs and manifests of users, for the tests.
    static var clients: String { "\(checkout)/Tests/ClusterTests/Clients" }

    private static let checkout = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

    /// `program`: an earlier program; the cluster gets a copy, which `replaceProgram` replaces.
    init(program: String? = nil) throws {
        try Self.removeAbandoned()
        guard let own = TernProgram.path, let tools = Self.tools else {
            throw TestClusterError(description: "no program")
        }
        folder = "\(Self.prefix)\(getpid())"
        binary = program == nil ? own : "\(folder)/bin/tern"
        logs = own + "-cluster-test-logs-\(getpid())"
        if let program {
            try Files.makeDirectory("\(folder)/bin")
            try Subprocess.run(["cp", program, binary])
        }
        let scripts = "\(folder)/scripts"
        try Files.makeDirectory(scripts)
        try Files.write(try Files.read("\(Self.checkout)/Package.swift"), to: "\(folder)/Package.swift")
        try Files.write(
            try Files.read("\(Self.checkout)/scripts/down.sh"), to: "\(scripts)/down.sh")
        hash = String(try Subprocess.run(["sh", "-c", "printf %s \"$0\" | sha256sum", folder]).prefix(6))
        let path = "\(tools):/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
        environment = ["PATH": path, "KUBECONFIG": "\(folder)/.tern/kubeconfig", "HOME": folder]
    }

    // MARK: commands

    private func inFolder(_ words: [String]) -> [String] { ["env", "-C", folder] + words }

    /// `tern` in the cluster's folder; throws when it fails.
    @discardableResult
    func tern(_ words: String..., timeoutSeconds: Int = 120) throws -> String {
        try Subprocess.run(inFolder([binary] + words), environment: environment, timeoutSeconds: timeoutSeconds)
    }

    /// The output of `tern status`, which exits with 1 while the cluster refuses writes.
    func status() throws -> JSON {
        try JSON.parse(Array(try attempt(program: [binary, "status", "-o", "json"]).output.utf8))
    }

    /// Loads a large image into the workers. Each needs 10 s of a processor for Traefik, and gets a tenth of one while
    /// all lanes of the tests run.
    func load(image: [UInt8], as file: String) throws {
        try Files.write(image, to: "\(folder)/\(file)")
        try tern("image", "load", file, timeoutSeconds: 900)
        try Files.remove("\(folder)/\(file)")
    }

    /// kubectl, which must succeed.
    @discardableResult
    func kubectl(_ words: String...) throws -> String {
        try output(of: ["kubectl"] + words)
    }

    /// The standard output of a program, which must succeed. On a busy machine kubectl warns on standard error.
    func output(of words: [String], timeoutSeconds: Int = 120) throws -> String {
        let result = try Subprocess.runWithInput(
            ["env", "-i"] + environment.map { "\($0)=\($1)" } + inFolder(words), input: [], variables: [:],
            timeoutSeconds: timeoutSeconds)
        let text = String(decoding: result.output, as: UTF8.self)
        guard result.status == 0 else {
            throw SubprocessError.failed(
                command: words.joined(separator: " "), status: result.status, output: text + result.errors)
        }
        return text
    }

    /// kubectl whatever its exit status.
    func attempt(_ words: String...) throws -> SubprocessResult { try attempt(program: ["kubectl"] + words) }

    /// Another client of the cluster, whatever its exit status.
    func attempt(program words: [String], timeoutSeconds: Int = 120) throws -> SubprocessResult {
        try Subprocess.attempt(inFolder(words), environment: environment, timeoutSeconds: timeoutSeconds)
    }

    /// Starts a program that goes on beside the test. Its output is kept with the hosts' logs.
    func launch(_ words: [String], log: String) throws -> pid_t {
        try Subprocess.launch(inFolder(words), environment: environment, log: "\(folder)/.tern/log/\(log).log")
    }

    /// A line of shell with kubectl on its PATH.
    @discardableResult
    func shell(_ line: String) throws -> String {
        try output(of: ["sh", "-c", line])
    }

    /// An object or a list as JSON; null when it cannot be had.
    func json(_ words: String...) throws -> JSON {
        do {
            return try JSON.parse(Array(try output(of: ["kubectl", "get"] + words + ["-o", "json"]).utf8))
        } catch SubprocessError.failed { return .null }
    }

    /// The name of the leader, as soon as there is one.
    func leader(besides former: String? = nil) async throws -> String {
        var found = ""
        try await eventually("there is a leader") {
            found = try self.tern("leader").filter { !$0.isWhitespace }
            return !found.isEmpty && found != former
        }
        return found
    }

    /// As the function of that name, for a cluster that other tests use too: an error counts as "not yet", and after
    /// a failure the test goes on, so that it restores what it has changed.
    func eventually(
        _ what: String, seconds: Int = 90, sourceLocation: SourceLocation = #_sourceLocation,
        _ isDone: () throws -> Bool
    ) async throws {
        var last = ""
        do {
            try await TestSupport.eventually(
                "\(what)\(last)", within: .seconds(seconds), file: sourceLocation.fileID, line: sourceLocation.line
            ) {
                do { return try isDone() } catch {
                    last = " (\(error))"
                    return false
                }
            }
        } catch let error as NotInTime { Issue.record(error, sourceLocation: sourceLocation) }
    }

    /// The outer process of every host and of the gateway, by name.
    var processes: [String: String] {
        var found: [String: String] = [:]
        for name in Files.names(in: "\(folder)/.tern/run") where name.hasSuffix(".pid") {
            do { found[name] = try Files.text("\(folder)/.tern/run/\(name)") } catch { found[name] = "\(error)" }
        }
        return found
    }

    // MARK: life

    /// Hosts run the new program once they restart.
    func replaceProgram(with program: String) throws {
        try Subprocess.run(["cp", program, "\(binary).new"])
        try Files.rename("\(binary).new", to: binary)
    }

    func up() throws { try tern("up", timeoutSeconds: 180) }

    /// `down.sh`, then the folder.
    func remove() throws {
        keepLogs()
        try Subprocess.run(["sh", "\(folder)/scripts/down.sh"])
        try Subprocess.run(["rm", "-rf", folder])
    }

    private func keepLogs() {
        do {
            try Subprocess.run(["rm", "-rf", logs])
            if Files.exists("\(folder)/.tern/log") { try Subprocess.run(["cp", "-r", "\(folder)/.tern/log", logs]) }
        } catch {
            Issue.record("the logs are not kept: \(error)")
        }
    }

    /// Folders whose test process is gone.
    private static func removeAbandoned() throws {
        for name in Files.names(in: "/tmp") where "/tmp/\(name)".hasPrefix(prefix) {
            let folder = "/tmp/\(name)"
            guard let pid = pid_t(folder.dropFirst(prefix.count)), kill(pid, 0) != 0, errno == ESRCH else { continue }
            let script = "\(folder)/scripts/down.sh"
            if Files.exists(script) { try Subprocess.run(["sh", script]) }
            try Subprocess.run(["rm", "-rf", folder])
        }
    }
}

/// Brings the cluster up before the first test of a suite, and down after the last, whatever happened in between.
struct ClusterTrait: SuiteTrait, TestScoping {
    func provideScope(
        for test: Test, testCase: Test.Case?, performing function: @Sendable () async throws -> Void
    ) async throws {
        let before = try Leftovers.look()
        let cluster = try TestCluster()
        do {
            try cluster.up()
            try await TestCluster.$current.withValue(cluster) { try await function() }
        } catch {
            Issue.record("\(error)")
        }
        try cluster.remove()
        let left = try Leftovers.look(hash: cluster.hash, folder: cluster.folder)
        #expect(left.ofCluster == [], "the cluster left something behind")
        #expect(left.links.subtracting(before.links) == [])
        #expect(left.tables.subtracting(before.tables) == [])
    }
}

extension Trait where Self == ClusterTrait {
    static var cluster: Self { ClusterTrait() }
}

/// Everything that a cluster could leave on the machine.
struct Leftovers {
    /// Devices and tables outside every namespace that bear a name which the cluster uses inside its own.
    var links: Set<String>
    var tables: Set<String>
    /// Namespaces, cgroups, mounts and processes that name the cluster.
    var ofCluster: [String] = []

    static func look(hash: String? = nil, folder: String = "") throws -> Leftovers {
        let links = try lines(["ip", "-o", "link"]).compactMap { $0.split(separator: " ").dropFirst().first }
        let ours = ["br0", "cni0", "tern", "veth", "vxlan", "m1", "m2", "m3", "w1", "w2"]
        let names = links.map(String.init).filter { name in ours.contains { name.hasPrefix($0) } }
        let tables = try lines(["nft", "list", "tables"]).filter { $0.contains("tern") }
        var found = Leftovers(links: Set(names), tables: Set(tables))
        guard let hash else { return found }
        found.ofCluster += try lines(["ip", "netns", "list"]).filter { $0.contains("tern-\(hash)-") }
        found.ofCluster += try lines(["find", "/sys/fs/cgroup", "-maxdepth", "2", "-name", "tern-\(hash)-*"])
        found.ofCluster += try Files.text("/proc/mounts").split(separator: "\n").map(String.init).filter {
            $0.contains(folder) || $0.contains("tern-\(hash)-")
        }
        for pid in Files.names(in: "/proc").compactMap({ pid_t($0) }) where pid != getpid() {
            // A process may end while it is looked at; what has ended and waits for its parent has no command line.
            guard case .success(let command) = Result(catching: { try Files.text("/proc/\(pid)/cmdline") }),
                case .success(let groups) = Result(catching: { try Files.text("/proc/\(pid)/cgroup") }),
                !command.isEmpty, (command + groups).contains("tern-\(hash)-") || command.contains(folder)
            else { continue }
            found.ofCluster.append("process \(pid): \(command.prefix(200))")
        }
        return found
    }

    private static func lines(_ words: [String]) throws -> [String] {
        try Subprocess.run(words).split(separator: "\n").map(String.init)
    }
}
