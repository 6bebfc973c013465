// The requests of a command that looks at the masters, as their audit logs show them.
import API
import APIServer
import MasterSetup
import NIOPosix
import System
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program")) struct SurveyTests {
    @Test(.timeLimit(.minutes(5))) func `tern status asks each master once`() async throws {
        let rules =
            "{apiVersion: audit.k8s.io/v1, kind: Policy, omitStages: [ResponseComplete], rules: [{level: Metadata}]}"
        let (policy, port) = (try AuditPolicy(file: try YAML.parse(Array(rules.utf8))), FreePort.take())
        let masters = try await OwnMasters(3, hasOwnAddresses: true) {
            $0.apiPort = port
            $0.access.audit = AuditSettings(
                policy: policy, file: AuditFileSettings(path: "\($0.dataDirectory)/audit.log"))
        }
        let command =
            "\(TernProgram.command) status -o json --pki-dir \(masters.directory)/pki --server 127.0.0.1:\(port)"
        func requests() throws -> [[String]] {
            try (1...3).map { number in
                let path = "\(masters.directory)/m\(number)/audit.log"
                return try (Files.exists(path) ? Files.text(path) : "").split(byte: "\n").map {
                    try JSON.parse(String($0))
                }
                .filter { $0["user", "groups"]?.elements.contains("system:masters") == true }
                .compactMap { $0["requestURI"]?.string }
            }
        }
        // A look that finds no leader in time is repeated, and the audit log is written a moment after the answer.
        try await eventually("one look needs one request to each master") {
            let before = try requests().map(\.count)
            let output = try await NIOThreadPool.singleton.runIfActive { Shell.run(command) }
            guard output.contains("no-backups"), !output.contains("master-down") else { return false }
            try await eventually("the requests are in the logs") {
                try zip(requests(), before).allSatisfy { $0.count > $1 }
            }
            return try zip(requests(), before).allSatisfy { Array($0.dropFirst($1)) == ["/tern/status?verdict=1"] }
        }
        for index in 0..<3 { await masters.stop(index) }
        masters.remove()
    }
}
