// The encryption provider for a KMS v2 plugin. Data keys are cached in memory, so reads and writes never wait for the
// plugin. A new data key is first recorded in the store, so that every master can have it decrypted before a value
// needs it. While the plugin is unreachable, reads continue, and writes continue for three minutes, as in
// kube-apiserver.
import API
import KVCore
import Logging
import NIOCore
import Objects
import Synchronization

final class KMSPlugin: ValueSealer {
    private static let healthyPollSeconds = 60
    private static let unhealthyPollSeconds = 10
    /// The retry interval while there is no data key, as on the first master of a new cluster until the others have
    /// started.
    private static let startupPollSeconds = 1
    /// How long after the plugin's last good response new values are still encrypted.
    private static let writeGracePeriod = Duration.seconds(180)
    /// The time that other masters have to decrypt a new data key before it is used.
    private static let propagationMilliseconds = 1000
    /// The prefix of the storage keys under which the encrypted data keys are recorded.
    private static let storePrefix = "/tern/kms/"

    private struct State {
        /// The data keys that the plugin has decrypted.
        var keys: [WrappedKey: DataKey] = [:]
        /// The data key for new values. Each successful poll extends its expiry.
        var current: (key: DataKey, expiry: ContinuousClock.Instant)?
        var problem: EncryptionError?
        /// The data keys that the plugin is decrypting because a read needed them.
        var pendingUnwraps: Set<WrappedKey> = []
        var task: Task<Void, Never>?
    }

    let settings: EncryptionConfiguration.Plugin
    /// The bytes that begin every value of this provider: `k8s:enc:kms:v2:NAME:`.
    let prefix: [UInt8]
    private let client: KMSClient
    private let store: any ReplicatedStore
    private let logger: Logger
    private let state = Mutex(State())

    var fingerprint: String { String(decoding: prefix, as: UTF8.self) }

    init(
        _ settings: EncryptionConfiguration.Plugin, store: any ReplicatedStore, group: any EventLoopGroup,
        logger: Logger
    ) {
        self.settings = settings
        self.store = store
        self.logger = logger
        prefix = settings.prefix
        client = KMSClient(settings, group: group)
    }

    /// The plugin's current error; nil while it is healthy.
    var problem: EncryptionError? { state.withLock { $0.problem } }

    // MARK: - Values

    func seal(_ value: [UInt8], at key: Key) throws(EncryptionError) -> [UInt8] {
        guard let current = state.withLock({ $0.current }) else {
            let reason = problem?.description ?? "it starts"
            throw EncryptionError("KMS provider \(settings.name) has no data key: \(reason)")
        }
        guard .now < current.expiry else {
            let reason = problem?.description ?? "it does not respond"
            throw EncryptionError("the data key of KMS provider \(settings.name) expired: \(reason)")
        }
        return try current.key.seal(value, at: key)
    }

    /// Decrypts a value. If its data key is not cached, this throws and has the plugin decrypt that key for a later
    /// read.
    func open(_ sealed: ArraySlice<UInt8>, at key: Key) throws(EncryptionError) -> [UInt8] {
        let object = try EncryptedObject(sealed)
        guard let cachedKey = state.withLock({ $0.keys[object.key] }) else {
            unwrapInBackground(for: object.key)
            let reason = problem?.description ?? "KMS provider \(settings.name) is still decrypting it"
            throw EncryptionError("failed to decrypt DEK, error: \(reason)")
        }
        return try cachedKey.open(object.data, at: key)
    }

    /// Whether the value needs no rewriting. It also returns true if that cannot be determined.
    func isCurrent(_ sealed: ArraySlice<UInt8>) -> Bool {
        guard let current = state.withLock({ $0.current }) else { return true }
        do throws(EncryptionError) {
            let key = try EncryptedObject(sealed).key
            return key.keyID == current.key.wrapped.keyID && key.sourceType == current.key.wrapped.sourceType
        } catch { return true }
    }

    // MARK: - The plugin

    /// Checks the plugin's status once, and then keeps checking it periodically in the background.
    func start() async {
        await pollStatus()
        state.withLock { state in
            state.task = Task { [weak self] in
                while !Task.isCancelled {
                    do { try await Task.sleep(for: .seconds(self?.pollIntervalSeconds ?? 0)) } catch { return }
                    await self?.pollStatus()
                }
            }
        }
    }

    private var pollIntervalSeconds: Int {
        state.withLock { state in
            if state.current == nil { return Self.startupPollSeconds }
            return state.problem == nil ? Self.healthyPollSeconds : Self.unhealthyPollSeconds
        }
    }

    func stop() async {
        state.withLock { $0.task?.cancel() }
        await client.close()
    }

    /// Checks the plugin's health and current key ID, and updates the data keys and `problem` accordingly.
    private func pollStatus() async {
        do throws(EncryptionError) {
            let status = try await client.status()
            guard status.healthz == "ok" else {
                throw EncryptionError("got unexpected healthz status: \(status.healthz)")
            }
            guard ["v2", "v2beta1"].contains(status.version) else {
                throw EncryptionError("expected KMSv2 API version v2, got \(status.version)")
            }
            try WrappedKey.validate(keyID: status.keyID)
            await loadRecordedKeys()
            try await selectDataKey(status.keyID)
            if problem != nil { logger.notice("the KMS provider answers", metadata: ["name": "\(settings.name)"]) }
            state.withLock { $0.problem = nil }
        } catch {
            let isNew = state.withLock { exchange(&$0.problem, with: error) != error }
            if isNew { logger.error("kmsv2 Provider \(settings.name) is not healthy, error: \(error)") }
        }
    }

    /// Selects the data key for new values: one that is encrypted with the plugin's key `keyID`. It reuses a data key
    /// that a master has recorded, or else creates one.
    private func selectDataKey(_ keyID: String) async throws(EncryptionError) {
        let expiry = ContinuousClock.now + Self.writeGracePeriod
        let cachedKey = state.withLock { state -> DataKey? in
            if let current = state.current?.key, current.wrapped.keyID == keyID { return current }
            // Take the smallest encrypted key, so that masters that know the same keys choose the same one.
            return state.keys.values.filter { $0.wrapped.keyID == keyID && $0.wrapped.sourceType == .seed }
                .min { $0.wrapped.source.lexicographicallyPrecedes($1.wrapped.source) }
        }
        let key: DataKey
        if let cachedKey { key = cachedKey } else { key = try await createDataKey(keyID) }
        state.withLock { $0.current = (key, expiry) }
    }

    private func createDataKey(_ keyID: String) async throws(EncryptionError) -> DataKey {
        let seed = ValueCipher.random(DataKey.seedBytes)
        let wrapped = try await client.encrypt(seed, uid: Self.uid())
        guard wrapped.keyID == keyID else {
            throw EncryptionError("failed to rotate DEK: the plugin encrypts with another key than its status names")
        }
        let key = try DataKey(wrapped, secret: seed)
        do throws(StatusError) {
            // Only the key matters. The data is a placeholder, because an `EncryptedObject` may not be empty.
            let record = EncryptedObject(data: [0], key: wrapped).bytes
            let recordKey = Key("\(Self.storePrefix)\(settings.name)/\(Self.uid())")
            _ = try await store.propose(Txn(success: [.put(recordKey, record)]), fence: nil)
        } catch { throw EncryptionError("failed to store the new data key: \(error.message)") }
        state.withLock { $0.keys[wrapped] = key }
        do { try await Task.sleep(for: .milliseconds(Self.propagationMilliseconds)) } catch {
            throw EncryptionError("this master is shutting down")
        }
        return key
    }

    private static func uid() -> String { ValueCipher.random(16).map { String($0, radix: 16) }.joined() }

    // MARK: - Data keys of other masters

    /// Asks the plugin to decrypt the recorded data keys that this master does not know yet.
    func loadRecordedKeys() async {
        var recorded: [WrappedKey] = []
        store.view().forEach(.prefix(Key("\(Self.storePrefix)\(settings.name)/"))) { record in
            do throws(EncryptionError) { recorded.append(try EncryptedObject(record.value[...]).key) } catch {
                logger.warning("a recorded data key is malformed: \(error)")
            }
            return true
        }
        let unknown = state.withLock { state in recorded.filter { state.keys[$0] == nil } }
        for key in unknown { await unwrap(key) }
    }

    private func unwrapInBackground(for key: WrappedKey) {
        guard
            state.withLock({
                $0.pendingUnwraps.count < Self.pendingUnwrapsMax && $0.pendingUnwraps.insert(key).inserted
            })
        else { return }
        Task {
            await unwrap(key)
            state.withLock { _ = $0.pendingUnwraps.remove(key) }
        }
    }

    private static let pendingUnwrapsMax = 16

    /// Has the plugin decrypt a data key, and caches the result.
    private func unwrap(_ wrapped: WrappedKey) async {
        do throws(EncryptionError) {
            let key = try DataKey(wrapped, secret: try await client.decrypt(wrapped, uid: Self.uid()))
            state.withLock { $0.keys[wrapped] = key }
        } catch {
            logger.warning("KMS provider \(settings.name): failed to decrypt DEK, error: \(error)")
        }
    }
}
