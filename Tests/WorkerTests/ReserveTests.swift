// A worker's reserves are reported before they run out.
import API
import Health
import Logging
import NetPKI
import NodeSetup
import NodeTrials
import System
import TestSupport
import Testing

struct ReserveTests {
    @Test(arguments: [(1, 1, false), (2, 1, true), (90, 101, false), (96, 100, true)])
    func `a small pool may be full`(_ wanted: Int, _ total: Int, _ isLow: Bool) {
        var ledger = ReserveLedger()
        ledger.record(.balancerAddresses, ReserveLedger.Level(wanted: wanted, ofPool: total))
        #expect(ledger.isLow(.balancerAddresses) == isLow)
    }

    @Test func `a reserve is low below a tenth, until a fifth is left`() {
        var ledger = ReserveLedger()
        let areLow: [Bool] = [85, 91, 100, 85, 79].map { used in
            ledger.record(.connections, ReserveLedger.Level(used: used, of: 100, "100 entries"))
            return ledger.outcome.text == "its conntrack table (100 entries) is nearly used up"
        }
        #expect(areLow == [false, true, true, true, false])
        ledger.record(.connections, ReserveLedger.Level(used: 5, of: 0, "0 entries"))
        #expect(ledger.outcome == .passed)
    }

    @Test func `the tightest cgroup above a process decides about its threads`() async throws {
        try await inScratch { root in
            let groups: [(String, String?, Int)] = [
                ("", nil, 0), ("/a", "100", 95), ("/a/b", "max", 5), ("/a/b/c", "50", 5)
            ]
            for case let (group, limit?, used) in groups {
                try Files.makeDirectory(root + group)
                try Files.write("\(limit)\n", to: root + group + "/pids.max")
                try Files.write("\(used)\n", to: root + group + "/pids.current")
            }
            var ledger = ReserveLedger()
            let limits = ProcessLimits(groups: groups.map { root + $0.0 })
            ledger.record(.processes, try limits.processes)
            ledger.record(.descriptors, try limits.descriptors)
            #expect(ledger.outcome.text == "its limit of processes and threads (100) is nearly used up")
        }
    }

    @Test func `a late certificate and a full table are reported, also while they cannot be read`() async throws {
        try await inScratch { root in
            let (files, authority) = (NodeFiles(dataDirectory: root), try CertificateAuthority.make(commonName: "test"))
            func set(daysUsed: Int64, connections: Int) throws {
                let spec = CertificateSpec(commonName: "n", validitySeconds: 100 * 86_400)
                let issued = try authority.issue(spec, now: wallClockSeconds() - daysUsed * 86_400)
                try Files.write(issued.certificatePEM, to: files.certificate)
                try Files.write("\(connections)\n", to: root + "/net/netfilter/nf_conntrack_count")
            }
            for folder in [files.folder, root + "/net/netfilter"] { try Files.makeDirectory(folder) }
            try Files.write("1000\n", to: root + "/net/netfilter/nf_conntrack_max")
            try set(daysUsed: 99, connections: 950)
            var watch = ReserveWatch(files: files, settingsFolder: root, logger: Logger(label: "test"))
            let low: TrialOutcome = watch.round()
            let named: [Reserve] = Reserve.allCases.filter { "\(low)".contains($0.rawValue) }
            #expect(named == [.certificate, .servingCertificate, .connections])
            for file in [files.certificate, root + "/net/netfilter/nf_conntrack_count"] { try Files.remove(file) }
            let unread: TrialOutcome = watch.round()
            try set(daysUsed: 1, connections: 10)
            let mended: TrialOutcome = watch.round()
            #expect(unread == low && mended == .passed)
        }
    }
}
