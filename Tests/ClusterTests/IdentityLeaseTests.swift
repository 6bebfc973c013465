// The Leases by which programs count the API servers.
import API
import LeaderWork
import Testing

struct IdentityLeaseTests {
    private let minute: Int64 = 60_000

    @Test func `a master's Lease is renewed seldom, and goes an hour after the master`() throws {
        guard case .create(let lease)? = IdentityLeases.changes([], answering: ["m1"], now: 0).first else {
            return #expect(Bool(false), "no Lease is created")
        }
        #expect(lease.name == "apiserver-276wpfzo55z6xlhwmv7sebbpdm")
        #expect(lease.labels == [IdentityLeases.label: "kube-apiserver", "kubernetes.io/hostname": "m1"])
        #expect(IdentityLeases.changes([lease], answering: ["m1"], now: 9 * minute) == [])
        var renewed = lease
        renewed["spec", "renewTime"] = "1970-01-01T00:11:00.000000Z"
        #expect(IdentityLeases.changes([lease], answering: ["m1"], now: 11 * minute) == [.renew(renewed)])
        #expect(IdentityLeases.changes([lease], answering: [], now: 59 * minute) == [])
        #expect(IdentityLeases.changes([lease], answering: [], now: 61 * minute) == [.remove(lease)])
    }

    @Test func `the Lease of an aggregated server stays`() {
        let lease: JSON = ["metadata": ["name": "a", "labels": ["apiserver.kubernetes.io/identity": "other"]]]
        #expect(IdentityLeases.changes([lease], answering: [], now: 0) == [])
    }
}
