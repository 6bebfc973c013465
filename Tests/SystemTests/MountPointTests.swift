// The list of mount points, from which a worker and the development cluster unmount before they delete.
import Glibc
import System
import TestSupport
import Testing

struct MountPointTests {
    @Test(.enabled(if: Abilities.canMakeHosts, "mounting needs root"))
    func `a mount is found in a folder with a space and a backslash in its name`() throws {
        var template = Array("/tmp/tern mounts\\-XXXXXX".utf8CString)
        let root = try #require(mkdtemp(&template).map { String(cString: $0) })
        defer { do { try Files.removeTree(root) } catch { Issue.record("\(error)") } }
        for folder in ["source", "my volume"] { try Files.makeDirectory("\(root)/\(folder)") }
        try Files.bindMount(root + "/source", at: root + "/my volume")
        defer { do { try Files.unmount(root + "/my volume") } catch { Issue.record("\(error)") } }
        #expect(try Files.mountPoints(below: root) == [root + "/my volume"])
    }
}
