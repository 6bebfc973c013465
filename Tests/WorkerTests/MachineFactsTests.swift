// The facts that a worker reads from its machine at startup.
import NodeHost
import TestSupport
import Testing

@Suite struct MachineFactsTests {
    /// A node that reports no disk gets no pod that requests `ephemeral-storage`.
    @Test func `a worker knows the size of its disk before it has created its directory`() {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let size = MachineFacts.read(rootDirectory: folder).diskBytes
        #expect(size > 0)
        #expect(MachineFacts.read(rootDirectory: "\(folder)/lib/kubelet").diskBytes == size)
    }
}
