// The top of a delegated cgroup v2 hierarchy, on plain files in the kernel's place: what is written where.
import Glibc
import NodeHost
import System
import Testing

struct CgroupTopTests {
    private func hierarchy(_ files: [String: String]) throws -> String {
        var template = Array("/tmp/tern-cgroup-XXXXXX".utf8CString)
        let path = try #require(mkdtemp(&template).map { String(cString: $0) })
        for (name, text) in files { try Files.write(text, to: path + "/" + name) }
        return path
    }

    @Test func `processes at the top of a container's hierarchy move into a group below it`() throws {
        let mount = try hierarchy([
            "cgroup.controllers": "cpu memory", "cgroup.type": "domain", "cgroup.procs": "0\n41\n"
        ])
        defer { do { try Files.removeTree(mount) } catch { Issue.record("\(error)") } }
        try Files.makeDirectory(mount + "/host")
        try Files.write("", to: mount + "/host/cgroup.procs")
        let problems = Cgroups(mount: mount).evacuateRootCgroup()
        #expect(try Files.text(mount + "/host/cgroup.procs") == "41")
        // Plain files do not take the process away from the top, which is reported.
        #expect(problems.map(\.operation) == ["empty"])
    }

    @Test func `processes at the machine's real top stay where they are`() throws {
        let mount = try hierarchy(["cgroup.controllers": "cpu memory", "cgroup.procs": "1\n2\n"])
        defer { do { try Files.removeTree(mount) } catch { Issue.record("\(error)") } }
        #expect(Cgroups(mount: mount).evacuateRootCgroup() == [])
        #expect(!Files.exists(mount + "/host"))
    }
}
