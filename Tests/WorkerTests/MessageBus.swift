// A message bus of a test's own, with one of the programs in `Tests/Support/Tools` on it.
import Glibc
import System
import TestSupport

let canRunBus =
    Subprocess.find("dbus-daemon") != nil && Files.exists("/usr/lib/python3/dist-packages/dbus")
    && Files.exists("/usr/lib/python3/dist-packages/gi")

/// Runs `body` with the folder of the bus, in which its socket is `bus`, and the program's process.
func withBus(_ program: String, _ body: (String, pid_t) async throws -> Void) async throws {
    let tools = #filePath.split(separator: "/").dropLast(2).reduce("") { "\($0)/\($1)" } + "/Support/Tools/"
    try await inScratch { root in
        let bus = try Subprocess.launch(
            ["dbus-daemon", "--session", "--nofork", "--nopidfile", "--address=unix:path=\(root)/bus"],
            log: root + "/log")
        defer { end(bus) }
        try await eventually("the bus") { Files.exists(root + "/bus") }
        let service = try Subprocess.launch(["/usr/bin/python3", tools + program, root], log: root + "/log")
        defer { end(service) }
        try await body(root, service)
    }
}

private func end(_ process: pid_t) {
    kill(process, SIGTERM)
    _ = Subprocess.wait(for: process)
}
