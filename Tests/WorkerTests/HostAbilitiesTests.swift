import NodeSetup
import Testing

struct HostAbilitiesTests {
    @Test func `only a process with the capability may lower its containers' scores`() {
        #expect(HostCapabilities.hasSysResourceCapability("Name:\tx\nCapEff:\t000001ffffffffff\n"))
        #expect(!HostCapabilities.hasSysResourceCapability("CapEff:\t000001fffeffffff\n"))
        #expect(!HostCapabilities.hasSysResourceCapability("Name:\tx\n"))
    }
}
