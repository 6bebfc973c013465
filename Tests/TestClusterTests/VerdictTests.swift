// Each verdict finds its mistake, and passes over what a correct operator may do.
import API
import ChaosCore
import TestCluster
import Testing

@Suite struct VerdictTests {
    private func write(_ log: inout WriteLog, _ version: String) {
        let call = APICall(method: "PUT", path: "/api/v1/nodes/a")
        let object: JSON = ["metadata": ["resourceVersion": .string(version)]]
        _ = log.record(call, status: 200, object: object, missing: log.missingLease, at: 0)
    }

    private func elect(_ log: inout WriteLog) {
        let call = APICall(method: "PUT", path: "/apis/coordination.k8s.io/v1/namespaces/a/leases/b")
        let lease: JSON = ["spec": ["holderIdentity": "one", "acquireTime": "2026-01-01T00:00:00.000000Z"]]
        _ = log.record(call, status: 200, object: lease, missing: nil, at: 0)
    }

    @Test func `renewals and updates that change nothing leave an operator at rest`() throws {
        var log = WriteLog(try Exemptions([]))
        elect(&log)
        for version in ["1", "1", "2", "2"] { write(&log, version) }
        #expect(log.changes == 2)
    }

    @Test(arguments: [false, true])
    func `a lost Lease forbids writes until the next election or process`(_ restarts: Bool) throws {
        var log = WriteLog(try Exemptions([]))
        elect(&log)
        write(&log, "1")
        log.lose(try #require(log.leases.first), at: 0)
        write(&log, "2")
        if restarts { log.endProcess(status: 1, at: 0) } else { elect(&log) }
        write(&log, "3")
        #expect(log.writesWithoutLease.count == 1)
    }

    @Test func `a restarted leader is judged only after its next election`() throws {
        var log = WriteLog(try Exemptions([]))
        elect(&log)
        log.endProcess(status: 137, at: 0)
        log.countRequest(at: 0)
        #expect(log.workingSince == nil)
        elect(&log)
        #expect(log.workingSince != nil)
    }

    @Test func `a long log keeps the writes around the fault and the last ones`() throws {
        var log = WriteLog(try Exemptions([]))
        for number in 1...1000 {
            if number == 500 { log.beginFault("stale", at: 0) }
            write(&log, "\(number)")
        }
        #expect(log.excerpt.count < 70)
        for text in ["write 499:", "FAULT", "write 500:", "write 1000:"] {
            #expect(log.excerpt.joined().contains(text))
        }
    }

    /// The last state is that of the round with a fault.
    private func differences(
        _ states: [[JSON]], of resource: GroupVersionResource = .configMaps, ignoring: [String] = []
    ) throws -> [String] {
        let ends = states.map { EndState([resource: $0], nodes: ["w1", "w2"]) }
        let expected = ExpectedState(
            first: ends[0], second: ends[1], resources: [], exemptions: try Exemptions(ignoring))
        return expected.differences(of: ends[2], changed: [resource.groupResource]).map(\.text)
    }

    private func states(_ values: JSON...) -> [[JSON]] { values.map { [["metadata": ["name": "a"], "data": $0]] } }

    @Test func `another value is found, unless it is exempt, and a Secret's is not shown`() throws {
        let states = states(["k": 1], ["k": 1], ["k": 2])
        #expect(try differences(states) == ["data.k is 2, and without faults 1"])
        #expect(try differences(states, ignoring: ["configmaps:data"]) == [])
        #expect(try differences(states, of: .secrets) == ["data.k is not as without faults"])
    }

    @Test func `a random value must exist`() throws {
        #expect(try differences(states(["k": "x"], ["k": "y"], ["k": "z"])) == [])
        #expect(try differences(states(["k": "x"], ["k": "y"], [:])).count == 1)
    }

    @Test func `nodes, addresses, generations and order may differ`() throws {
        let usual: JSON = ["list": ["w1", "10.0.0.1", "b"], "observedGeneration": 1]
        #expect(try differences(states(usual, usual, ["list": ["b", "w2", "10.0.0.2"], "observedGeneration": 3])) == [])
    }

    @Test(arguments: ["", "a-"]) func `objects with random names are counted`(_ prefix: String) throws {
        func objects(_ names: JSON...) -> [JSON] {
            names.map { ["metadata": ["name": $0, "generateName": .string(prefix)]] }
        }
        #expect(try differences([objects("x"), objects("y"), objects("z")]) == [])
        #expect(try differences([objects("x"), objects("y"), objects("z", "w")]) == ["2 exist, and without faults 1"])
        #expect(try differences([objects("x"), objects("y"), []]) == ["0 exist, and without faults 1"])
    }

    @Test func `an object that stays Terminating is named with its finalizer`() {
        let held: JSON = ["metadata": ["deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["a/b"]]]
        #expect(EndState([.pods: [held, [:]]]).terminating.map(\.text) == ["it stays Terminating, held by a/b"])
    }
}
