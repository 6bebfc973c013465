// `tern doctor` finds a fault, and the command that it prints ends it.
import Health
import Operations
import System
import TestSupport
import Testing

extension ClusterTests {
    /// The command behind a finding; nil when all is well with it.
    private func remedy(_ subject: String, _ cluster: TestCluster) throws -> String? {
        let lines = try cluster.attempt(program: [cluster.binary, "doctor"]).output.split(separator: "\n")
        guard let line = lines.firstIndex(where: { $0.hasPrefix("trouble \(subject):") }) else {
            #expect(lines.contains("ok      \(subject)"), "\(lines)")
            return nil
        }
        return lines.dropFirst(line + 1).first.map { String($0.drop { " ->".contains($0) }) }
    }

    @Test(arguments: [["kill", "w1"], ["pause", "w1"], ["isolate", "w1"], ["kill", "m2"]])
    func `the doctor names the command that brings a host back`(_ fault: [String]) async throws {
        let cluster = try cluster(), subject = "host \(fault[1])"
        #expect(try remedy(subject, cluster) == nil)
        try cluster.tern(fault[0], fault[1])
        let command = try #require(try remedy(subject, cluster))
        try cluster.shell(command.replacing("tern ", with: "\(cluster.binary) "))
        #expect(try remedy(subject, cluster) == nil)
        try await cluster.eventually("all is well again") {
            try cluster.attempt(program: [cluster.binary, "doctor"]).status == 0
        }
    }
}

struct DiagnosisTests {
    @Test func `a failed check is named without those that pass`() {
        let answer = "[+]ping ok\n[-]membership failed: its store is empty\n[+]log ok\nreadyz check failed\n"
        #expect(Diagnosis.failedChecks(answer) == "membership failed: its store is empty")
        #expect(Diagnosis.failedChecks("not found") == "not found")
    }

    @Test func `commands name hosts of the development cluster, and services elsewhere`() {
        let silent = MasterSurvey([MasterEvidence(name: "m1", host: "10.0.0.1")])
        #expect(Diagnosis.masters(silent, now: 0, at: .development)[0].remedy?.hasPrefix("tern restart m1;") == true)
        #expect(Diagnosis.masters(silent, now: 0)[0].remedy?.contains("systemctl restart tern-master") == true)
    }

    @Test(arguments: [
        ("stat", "tern status"), ("statsu", "tern status"), ("reset", "tern remove"), ("initialize", "tern init"),
        ("xyzzy", nil)
    ])
    func `a command that does not exist leads to the one that was meant`(_ word: String, _ suggestion: String?) {
        #expect(
            CommandHint.suggestion(word, among: ["status", "stop", "init", "join", "master", "worker"]) == suggestion)
    }

    @Test func `the socket that listens is found in the kernel's table`() {
        let table = """
              sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
               0: 00000000:192B 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0
               1: 0100007F:192B 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 4712 1 0
            """
        #expect(ListeningSockets.inodes(port: 6443, in: table) == ["4711"])
        #expect(ListeningSockets.inodes(port: 80, in: table).isEmpty)
        #expect(ListeningSockets.service("0::/system.slice/k3s.service/init\n") == "k3s.service")
        #expect(ListeningSockets.service("0::/user.slice/session-1.scope\n") == nil)
    }
}
