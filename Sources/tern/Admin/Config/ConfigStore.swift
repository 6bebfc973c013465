// Reads and writes the flags that the cluster keeps. It needs a certificate of the store's CA, which only a master's
// identity directory gives.
import API
import APIClient
import Health
import Operations
import Program

package struct ConfigStore {
    private static let attemptsMax: Int = 5

    private let client: RESTClient
    private let store: StoreClient

    /// Uses the store of the master that answers on this connection.
    init(_ connection: ClusterConnection, identity: String) async throws {
        store = try StoreClient(url: try await connection.storeURL(), identity: identity)
        client = connection.client
    }

    func read() async throws -> ClusterConfig { try await opened(try await store.read(ClusterConfig.key).value) }

    private func opened(_ stored: JSON?) async throws -> ClusterConfig {
        guard let stored else { return ClusterConfig() }
        guard let key = try await SettingsKey.find(through: client) else { throw SettingsKey.lost }
        return try ClusterConfig(stored, key)
    }

    /// Changes the stored flags, and begins again if another command has changed them meanwhile.
    func update(_ change: (inout ClusterConfig) async throws -> Void) async throws {
        for _ in 0..<Self.attemptsMax {
            let seen: [String: JSON?] = [ClusterConfig.key: try await store.read(ClusterConfig.key).value]
            let old: ClusterConfig = try await opened(seen[ClusterConfig.key].flatMap { $0 })
            var new: ClusterConfig = old
            try await change(&new)
            guard new != old else { return }
            var value: JSON?
            if !new.scopes.isEmpty { value = try new.sealed(with: try await SettingsKey.findOrCreate(through: client)) }
            if try await store.write(ClusterConfig.key, value, ifUnchanged: seen) { return }
        }
        throw CommandFailure("other commands keep changing the stored flags: repeat this one")
    }

    /// For commands that every cluster uses. The store of one that keeps no flags is not asked.
    static func ifUsed(_ connection: ClusterConnection, identity: String) async throws -> ConfigStore? {
        // The read of the key also brings the master up to date.
        let hasKey: Bool = try await SettingsKey.find(through: connection.client) != nil
        let status: JSON = try await connection.report("its status").tree
        guard hasKey || status[ClusterConfig.statusField] == true else { return nil }
        return try await ConfigStore(connection, identity: identity)
    }
}

extension ClusterConnection {
    /// The flags for a service that joins on a master's machine.
    func config(of role: ServiceFlags.Role, _ name: String, identity: String) async throws -> MachineConfig {
        try await ConfigStore.ifUsed(self, identity: identity)?.read().config(of: role, name) ?? MachineConfig()
    }
}
