// Compares the keys that a join command has sealed with those of the running masters. The command may be two hours old,
// and a master that joins with a replaced key would accept that key again.
import API
import APIClient
import Identity
import NIOCore
import NetBalancer
import NetHTTP
import Operations
import Program

extension ClusterConnection {
    /// Throws unless the files in `identity` have the keys of each master that answers. The master at `ownAddress` is
    /// the one that joins, and is not asked.
    func requirePresentKeys(in identity: String, ownAddress: String, remedy: String) async throws {
        let sealed = try KeyFiles(directory: identity).masterKeys()
        // This connection must answer. Any other master may be dead.
        var answers = [try await client.raw("GET", KeyService.path)]
        for server in try await settings().masters where Backend(server)?.host != ownAddress {
            let master = try ClusterConnection(identity: identity, servers: [server], timeout: .seconds(5)).client
            do throws(StatusError) { answers.append(try await master.raw("GET", KeyService.path)) } catch {
                printError("warning: the keys of the master at \(server) are not compared: \(error.message)")
            }
            await master.shutdown()
        }
        for (index, answer) in answers.enumerated() {
            guard answer.status == 200 else {
                let trouble = "a master does not tell its keys: it answers \(answer.status)"
                guard index > 0 else { throw CommandFailure(trouble) }
                printError("warning: \(trouble)")
                continue
            }
            let report = try JSON.parse(Array(answer.body.readableBytesView))
            guard let present = MasterKeys(report) else { throw CommandFailure("a master tells malformed keys") }
            if let obstacle = sealed.obstacle(toJoining: present) {
                throw CommandFailure("the master \(report["name"]?.string ?? "") has \(obstacle). \(remedy)")
            }
        }
    }
}
