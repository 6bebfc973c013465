// Which nodes a turn excuses, and which master and node are one machine.
import API
import Health
import Testing
import Turns

struct PlannedAbsenceTests {
    @Test func `a reboot excuses only its node, and only until its turn has been overdue for ten minutes`() {
        var turn = Turn(id: "a", .reboot, reason: "tern reboot")
        (turn.machine, turn.due) = ("w1", 5000)
        #expect(!turn.excuses("w1", now: 4000, uptime: 9000), "a node that dies during its drain is lost")
        turn.record[Turn.rebootingKey] = "w1"
        #expect(turn.excuses("w1", now: 5599, uptime: 9000) && !turn.excuses("w2", now: 4000, uptime: 9000))
        #expect(!turn.excuses("w1", now: 5600, uptime: 9000) && turn.excuses("w1", now: 5600, uptime: 10))
        turn.purpose = .removal
        #expect(!turn.excuses("w1", now: 4000, uptime: 9000))
    }

    @Test func `a power-off excuses all nodes while its command runs, and after the masters' start`() {
        var turn = Turn(id: "a", .powerOff, reason: "tern poweroff")
        turn.due = 5000
        #expect(turn.excuses("w2", now: 4000, uptime: 9000) && turn.excuses("w2", now: 90_000, uptime: 599))
        #expect(!turn.excuses("w2", now: 90_000, uptime: 600))
    }

    @Test(arguments: ["m1", "M1", "host"]) func `a master and a node at one address are one machine`(name: String) {
        func node(_ name: JSON, _ address: JSON) -> JSON {
            ["metadata": ["name": name], "status": ["addresses": [["type": "InternalIP", "address": address]]]]
        }
        let (masters, nodes) = (["M1": "fd00::1", "m2": "fd00::2"], [node("w1", "fd00::9"), node("host", "fd00:0::1")])
        let names = MachineNames(name, masters: masters, nodes: nodes)
        #expect(names?.master == "M1" && names?.node == "host")
        #expect(MachineNames("w1", masters: masters, nodes: nodes) == MachineNames(node: "w1"))
        #expect(MachineNames("m2", masters: masters, nodes: nodes)?.node == nil)
        #expect(MachineNames("w7", masters: masters, nodes: nodes) == nil)
    }
}
