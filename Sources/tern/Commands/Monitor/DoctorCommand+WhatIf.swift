// `tern doctor --what-if`: reads the cluster's objects, and shows what the module WhatIf concludes from them. It only
// reads, and whatever happens here changes neither the verdict nor the exit status.
import API
import APIClient
import Operations
import WhatIf

extension DoctorCommand {
    private static let objectsPerPage: Int = 500

    /// Prints the answers as text, or adds them to the JSON `document`. The process is already inside the network of
    /// the development cluster `layout`.
    func adviseOnLosses(_ layout: Layout?, _ document: inout JSON) async {
        do {
            let losses: [MachineLoss] = try await losses(layout)
            document["whatIf"] = .array(losses.map(\.tree))
            if output == .text { printLine("\n" + losses.map(\.text).joined(separator: "\n")) }
        } catch {
            document["whatIfUnknown"] = .string("\(error)")
            if output == .text { printLine("\nif a machine dies: unknown: \(error)") }
        }
    }

    /// Asks the masters in turn, until one has told everything.
    private func losses(_ layout: Layout?) async throws -> [MachineLoss] {
        let (identity, servers): (String, String) = try cluster(layout)
        var failure: any Error = CommandFailure("--server names no master")
        for server in servers.split(separator: ",").map(String.init) {
            let connection: ClusterAccess.Connection = try ClusterAccess(identity: identity, servers: [server]).open()
            defer { Task { await connection.client.shutdown() } }
            do {
                let picture: ClusterPicture = try await Self.picture(connection.client)
                return picture.losses(voters: try await Self.voters(connection, identity))
            } catch let error as ClusterPicture.TooLarge { throw error } catch { failure = error }
        }
        throw failure
    }

    private func cluster(_ layout: Layout?) throws -> (identity: String, servers: String) {
        if let pkiDir { return (pkiDir, server ?? "127.0.0.1:6443") }
        if let layout {
            guard HostHealth.isRunning(layout) else { throw CommandFailure("the development cluster does not run") }
            return (layout.pki, layout.masterEndpoints)
        }
        guard let master = try machine.settings(.master).map({ InstalledMaster($0) }) else {
            throw CommandFailure("run this on a master")
        }
        return (master.identity, server ?? "\(master.address):\(master.port)")
    }

    private static func picture(_ client: RESTClient) async throws -> ClusterPicture {
        var picture: ClusterPicture = ClusterPicture()
        for resource in ClusterPicture.resources {
            var options: ListOptions = ListOptions(limit: objectsPerPage)
            repeat {
                let page: ObjectList = try await client.list(resource, namespace: nil, options)
                for object in page.items { try picture.add(object, of: resource) }
                options.continueToken = page.continueToken
            } while !options.continueToken.isEmpty
        }
        return picture
    }

    private static func voters(_ connection: ClusterAccess.Connection, _ identity: String) async throws -> [Voter] {
        let listed: [JSON] = try await connection.fetchJSON("/tern/status", "its members")["members"]?.elements ?? []
        let members: [StoreMember] = listed.filter { $0["role"] == "voter" }.compactMap { StoreMember($0) }
        let masters: [MasterFacts] = try await connection.masterFacts(identity: identity)
        return members.map { member in
            let facts: MasterFacts? = masters.first { $0.name == member.name }
            let peers: Set<String> = Set(members.filter { facts?.isConnectedTo($0.id) == true }.map(\.name))
            return Voter(
                name: member.name, host: member.host, isReady: facts?.metrics != nil && facts?.unready == nil,
                peers: facts?.metrics == nil ? nil : peers)
        }
    }
}
