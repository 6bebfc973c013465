// How a driver is announced, and which of its volumes are in use. No I/O.
import API
import PodStorage
import Testing

struct DriverAnnouncementTests {
    private let driver = DriverIdentity(name: "d", nodeID: "new", volumesMax: 3, topology: ["d/zone": "a"])

    @Test func `a label with another value is an error`() {
        #expect(throws: VolumeError.self) {
            try DriverAnnouncement.patchNode(["metadata": ["labels": ["d/zone": "b"]]], adding: driver)
        }
    }

    @Test func `a driver with another id is removed before it is added, and other drivers stay`() throws {
        let other: JSON = ["name": "other", "nodeID": "x"]
        let object: JSON = ["spec": ["drivers": [other, ["name": "d", "nodeID": "old"]]]]
        let removal = try #require(DriverAnnouncement.patchCSINode(object, adding: driver))
        #expect(removal["spec", "drivers"] == [other])
        let addition = try #require(DriverAnnouncement.patchCSINode(removal, adding: driver))
        #expect(addition["spec", "drivers"]?[1]?["nodeID"] == "new")
        #expect(DriverAnnouncement.patchCSINode(addition, adding: driver) == nil)
    }
}

struct DriverLedgerTests {
    @Test func `an attached volume is in use until no pod has it and it is no longer staged`() {
        var ledger = DriverLedger()
        ledger.addUser("v", by: "a", isAttached: true)
        ledger.addUser("w", by: "a", isAttached: false)
        ledger.stage("v", isAttached: true)
        #expect(ledger.inUse == ["v"])
        ledger.removeUser(all: "a")
        #expect(ledger.inUse == ["v"] && !ledger.isUsed("v"))
        ledger.unstage("v")
        #expect(ledger.inUse == [])
        ledger.addUser("v", by: "b", isAttached: true)
        ledger.removeUser("v", "b")
        #expect(ledger == DriverLedger())
    }
}
