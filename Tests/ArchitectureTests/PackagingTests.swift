// Everything that the package holds beside the program fits the program: metrics in alerts are served, alerts are
// documented, units start commands that exist. Nothing is built for it.
import Foundation
import TestSupport
import Testing

@Suite struct PackagingTests {
    private func text(_ path: String) throws -> String {
        try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
    }

    @Test func `alerts and dashboard ask for metrics that the program serves`() throws {
        let sources = try swiftFiles(["Sources"]).map(\.text).joined()
        let asked = try text("packaging/monitoring/tern-rules.yml") + text("packaging/monitoring/tern-dashboard.json")
        let names = Set(
            asked.matches(of: /\b(?:apiserver|container|etcd|kubelet|machine|process|tern)_[a-z_]+\b/).map {
                String($0.output)
            })
        #expect(names.count > 20)
        for name in names.sorted() {
            let family = name.replacing(/_(?:bucket|sum|count)$/, with: "")
            // The network's figures share the text of their names.
            let parts = family.split(separator: "container_network_", omittingEmptySubsequences: true)
            let served = family.hasPrefix("container_network_") ? parts.first?.replacing("_total", with: "") : nil
            #expect(sources.contains("\"\(served.map { String($0) } ?? family)\""), "nothing serves \(name)")
        }
    }

    @Test func `every alert stands on the page about Prometheus`() throws {
        let page = try text("docs/operate/prometheus.md")
        let alerts = try text("packaging/monitoring/tern-rules.yml").matches(of: /- alert: (\w+)/).map(\.output.1)
        #expect(alerts.count > 15)
        for alert in alerts { #expect(page.contains("`\(alert)`"), "\(alert) is not documented") }
    }

    @Test(arguments: ["master", "worker"])
    func `a service starts again however often it has failed`(_ unit: String) throws {
        let lines = try text("packaging/systemd/tern-\(unit).service").split(separator: "\n")
        #expect(lines.contains("Restart=always") && lines.contains("StartLimitIntervalSec=0"))
    }

    @Test func `units start commands that the program has`() throws {
        let commands = try swiftFiles(["Sources/tern"]).map(\.text).joined()
        for unit in ["master", "worker", "backup"] {
            let file = try text("packaging/systemd/tern-\(unit).service")
            #expect(file.contains("ExecStart=@BINDIR@/tern \(unit) "))
            #expect(commands.contains("commandName: \"\(unit)\""))
        }
    }

    @Test func `workers of docker-compose do not see the authorities' keys`() throws {
        let services = try text("docker-compose.yml").split(separator: "\n  w", omittingEmptySubsequences: true)
        #expect(services.count == 3)
        for worker in services.dropFirst() {
            #expect(worker.contains("\"worker\""))
            let end = worker.firstRange(of: "\nnetworks:")?.lowerBound ?? worker.endIndex
            #expect(!worker[..<end].contains("identity"))
        }
        let common = try text("docker-compose.yml").matches(of: /(?s)x-worker:.*?\n\n/).map(\.output)
        #expect(common.count == 1 && common.first?.contains("identity") == false)
    }

    /// The build that runs this test has resolved the libraries.
    @Test func `the bill of materials names each library of the program with its version`() throws {
        let program = FileManager.default.temporaryDirectory.appendingPathComponent("tern-\(UUID().uuidString)")
        try "#!/bin/sh\necho v1.2.3\n".write(to: program, atomically: true, encoding: .utf8)
        try FileManager.default.setAttributes([.posixPermissions: 0o755], ofItemAtPath: program.path)
        defer { try? FileManager.default.removeItem(at: program) }
        let run = Process(), output = Pipe()
        run.executableURL = URL(fileURLWithPath: "/bin/sh")
        run.arguments = [root.appendingPathComponent("packaging/sbom.sh").path, program.path]
        run.standardOutput = output
        try run.run()
        let document = try JSONSerialization.jsonObject(with: output.fileHandleForReading.readDataToEndOfFile())
        run.waitUntilExit()
        let packages = try #require((document as? [String: Any])?["packages"] as? [[String: Any]])
        let versions = Dictionary(
            packages.map { ($0["name"] as? String ?? "", $0["versionInfo"] as? String ?? "") }, uniquingKeysWith: { $1 }
        )
        #expect(versions["tern"] == "1.2.3")
        let named = try text("Package.swift").matches(of: /url: "[^"]*\/([^\/"]+)", exact: "([0-9.]+)"/)
        #expect(named.count > 5)
        #expect(try named.count == text("Package.swift").ranges(of: ".package(").count, "a library is not pinned")
        for library in named {
            let version = versions[library.output.1.lowercased()] ?? ""
            #expect(version == library.output.2, "\(library.output.1) has the version '\(version)'")
        }
    }

    @Test(arguments: ["ansible", "cloud-init"], [(3, "installs\n"), (61, "[exit 1]\n")])
    func `provisioning repeats an update that meets a lock, but not for ever`(
        _ file: String, _ free: (attempt: Int, output: String)
    ) throws {
        let lines = try text("packaging/provision/\(file).yaml").split(separator: "\n")
        let update = try #require(lines.first { $0.contains("apt-get update") })
        let script = """
            set -e; n=0; sleep() { :; }; apt() { n=$((n + 1)); [ $n -ge \(free.attempt) ]; }
            \(update.replacing("apt-get", with: "apt")); echo installs
            """
        #expect(Shell.run("sh -c '\(script)'") == free.output)
    }

    @Test func `nothing in the package names a machine's paths`() throws {
        let files = FileManager.default
        let names = files.enumerator(atPath: root.appendingPathComponent("packaging").path)
        for name in names?.compactMap({ $0 as? String }) ?? [] {
            var isFolder: ObjCBool = false
            let path = root.appendingPathComponent("packaging/\(name)").path
            guard files.fileExists(atPath: path, isDirectory: &isFolder), !isFolder.boolValue else { continue }
            for word in ["/" + "root/", "/" + "work/", "/" + "home/"] {
                #expect(!(try text("packaging/\(name)")).contains(word), "packaging/\(name) contains \(word)")
            }
        }
    }
}
