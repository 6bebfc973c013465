// Runs encryption at rest on one master. It loads and reloads the configuration, and agrees with the other masters on
// the key for new values. While this master leads, it re-encrypts values that use another key. At startup it checks
// that it has the keys of all stored values.
import API
import Identity
import KVCore
import KVReplica
import Logging
import MasterSetup
import NIOCore
import NetPKI
import Objects
import Polling
import Raft
import Synchronization

package final class ValueEncryption: Sendable {
    private static let tickMilliseconds = 500
    /// The number of ticks between reloads of the file, and between searches for values to re-encrypt.
    private static let ticksPerReload = 10, ticksPerRewrite = 20
    private static let rewriteBatchSize = 200

    private struct State {
        /// The content of the configuration file when it was last loaded.
        var text: [UInt8]
        var configuration: EncryptionConfiguration
        var plugins: [KMSPlugin] = []
        /// For each other master, the fingerprints of this master's keys that it lacks.
        var missingKeys: [String: Set<String>] = [:]
        /// This master's fingerprints and the store's applied index at the last complete exchange.
        var exchanged: (fingerprints: Set<String>, index: LogIndex) = ([], .zero)
        var failure = LastingFailure()
        /// The term in which this master leads; nil if it does not lead.
        var fence: Term?
        /// The storage keys of values that could not be decrypted, and so are skipped when values are rewritten.
        var unreadable: Set<Key> = []
        /// No value up to this revision needs rewriting for the keys in use.
        var checkedRevision = Revision.zero
        var rewrittenCount = 0
        var task: Task<Void, Never>?
    }
    /// The path of the encryption configuration.
    package let file: String
    private let reloadsAutomatically: Bool
    /// Whether a flag named the configuration file.
    private let isFileFromFlag: Bool
    private let masterName: String
    private let replica: Replica
    private let group: any EventLoopGroup
    private let logger: Logger
    private let state: Mutex<State>
    /// The replica, wrapped so that it encrypts and decrypts values. Its `keys` are the ones in use.
    package let store: EncryptedStore

    /// The path of the master's encryption configuration; nil if it has none.
    package static func file(_ configuration: MasterConfiguration) -> String? {
        if let file = configuration.encryption.file { return file }
        let defaultFile = KeyFile.path(configuration.identityDirectory)
        return PrivateFile.exists(defaultFile) ? defaultFile : nil
    }

    /// Returns nil if the master has no encryption configuration.
    package init?(
        _ settings: MasterConfiguration, _ replica: Replica, group: any EventLoopGroup, logger: Logger
    ) throws(MasterError) {
        guard let file = Self.file(settings) else { return nil }
        self.file = file
        reloadsAutomatically = settings.encryption.reloadsAutomatically || settings.encryption.file == nil
        isFileFromFlag = settings.encryption.file != nil
        masterName = settings.name
        self.replica = replica
        self.group = group
        self.logger = logger
        let (text, configuration) = try Self.read(file)
        let plugins = Self.plugins(of: configuration).map {
            KMSPlugin($0, store: replica, group: group, logger: logger)
        }
        state = Mutex(State(text: text, configuration: configuration, plugins: plugins))
        store = EncryptedStore(replica, KeyRing(configuration, plugin: Self.sealer(plugins)))
    }

    private static func read(_ file: String) throws(MasterError) -> ([UInt8], EncryptionConfiguration) {
        do {
            let text = Array(try PrivateFile.read(file).utf8)
            return (text, try EncryptionConfiguration(text: text, file: file))
        } catch { throw MasterError("error while parsing file: \(error)") }
    }

    private static func plugins(of configuration: EncryptionConfiguration) -> [EncryptionConfiguration.Plugin] {
        configuration.entries.flatMap(\.providers).compactMap { provider in
            if case .plugin(let plugin) = provider { plugin } else { nil }
        }
    }

    /// Returns a function that finds the running plugin for a provider's settings.
    private static func sealer(
        _ plugins: [KMSPlugin]
    ) -> (EncryptionConfiguration.Plugin) -> any ValueSealer {
        { settings in plugins.first { $0.settings == settings } ?? UnreachablePlugin(settings) }
    }

    /// Switches to this configuration. Keys that another master lacks are avoided for writing; see `KeyRing`.
    private func use(_ configuration: EncryptionConfiguration, _ plugins: [KMSPlugin]) {
        let view = replica.view(), sealer = Self.sealer(plugins)
        let all = KeyRing(configuration, plugin: sealer)
        let missingKeys = self.missingKeys(all.fingerprints, view)
        let keys = missingKeys.values.reduce(into: Set<String>()) { $0.formUnion($1) }
        store.use(
            keys.isEmpty
                ? all
                : KeyRing(
                    configuration, missingKeys: keys, hasEncryptedValues: { StoredKeys.hasEncryptedValues($0, view) },
                    plugin: sealer))
        let isNew = state.withLock { state in
            defer { (state.configuration, state.plugins, state.missingKeys) = (configuration, plugins, missingKeys) }
            state.checkedRevision = .zero
            return state.missingKeys != missingKeys
        }
        if isNew && !missingKeys.isEmpty {
            let names = missingKeys.keys.sorted().joined(separator: ", ")
            logger.warning("these masters lack keys of \(file), which are to encrypt from now on: \(names)")
        }
    }

    private func missingKeys(_ fingerprints: Set<String>, _ view: KVView) -> [String: Set<String>] {
        KeyAgreement.missingKeys(fingerprints, among: otherMasters, view)
    }

    private var otherMasters: [String] {
        replica.status.members.filter { !$0.isWitness && $0.name != masterName }.map(\.name)
    }

    /// The result of the `kms-providers` health check. As in Kubernetes, the check exists only if there are KMS plugins
    /// or the file is reloaded automatically; otherwise this is nil.
    package var health: (name: String, problem: String?)? {
        let plugins = state.withLock { $0.plugins }
        if plugins.isEmpty && !(reloadsAutomatically && isFileFromFlag) { return nil }
        let problems = plugins.enumerated().compactMap { index, plugin in
            plugin.problem.map { problem in
                "kms-provider-\(index): kmsv2 Provider \(plugin.settings.name) is not healthy, error: \(problem)"
            }
        }
        return ("kms-providers", problems.isEmpty ? nil : problems.joined(separator: ", "))
    }

    // MARK: - Lifecycle

    /// Starts the KMS plugins and the periodic checks. Call it once the replica has its state, before requests are
    /// served.
    package func start() async {
        let (configuration, plugins) = state.withLock { ($0.configuration, $0.plugins) }
        for plugin in plugins { await plugin.start() }
        use(configuration, plugins)
        state.withLock { state in
            state.task = Task { [weak self] in
                var ticks = 0
                await Periodic(every: .milliseconds(Self.tickMilliseconds)).run {
                    await self?.tick(ticks)
                    ticks += 1
                }
            }
        }
    }

    /// Throws if the store has values that `keys` cannot decrypt. A KMS value counts as readable if its plugin is
    /// configured, even while the plugin is unreachable.
    static func requireKeys(_ view: KVView, _ keys: KeyRing?, _ file: String?) throws(MasterError) {
        let missing = StoredKeys.missing(view) { record in
            guard let keys else { return false }
            if record.value.starts(with: KeyValue.encryptedPrefix + Array("kms:".utf8)) {
                return keys.hasReader(of: record.value)
            }
            // `opened` returns the record unchanged if it cannot decrypt it.
            return keys.opened(record).isEncrypted == false
        }
        guard !missing.isEmpty else { return }
        let cause = file.map { "\($0) has no such key, or another one of that name" } ?? "this master has no keys"
        throw MasterError(
            "the store has values that are encrypted with \(missing.joined(separator: ", ")), and \(cause): copy the "
                + "encryption configuration from another master or from the backup"
                + (file == nil ? ", then restart this master" : ""))
    }

    /// Sets the term in which this master leads; nil if it does not lead.
    package func setLeaderTerm(_ fence: Term?) {
        state.withLock { state in
            state.fence = fence
            state.unreadable = []
            state.checkedRevision = .zero
        }
    }

    package func stop() async {
        let plugins = state.withLock { state in
            state.task?.cancel()
            return state.plugins
        }
        for plugin in plugins { await plugin.stop() }
    }

    // MARK: - Periodic work

    /// Does one round of the periodic work. `count` is the number of earlier ticks.
    private func tick(_ count: Int) async {
        for plugin in state.withLock({ $0.plugins }) { await plugin.loadRecordedKeys() }
        if reloadsAutomatically && count % Self.ticksPerReload == Self.ticksPerReload - 1 { await reload() }
        await exchangeFingerprints()
        if count % Self.ticksPerRewrite == Self.ticksPerRewrite - 1 {
            logIfNotEncrypting()
            await rewriteStaleValues()
        }
    }

    /// Logs which masters are still preventing encryption.
    /// `allowsEncryptedValues` becomes true once all members can read such values.
    private func logIfNotEncrypting() {
        let status = replica.status, view = replica.view()
        guard status.leader != nil, !status.isBehind, store.keys.encrypts, !view.allowsEncryptedValues else { return }
        let names = KeyAgreement.mastersWithoutRecord(otherMasters, view).sorted()
        logOnce(
            "no value is encrypted yet: "
                + (names.isEmpty
                    ? "a member runs an earlier version, or a master without \(file)"
                    : "these masters run without \(file), or an earlier version: \(names.joined(separator: ", "))"))
    }

    /// Reloads the configuration file if it has changed. A file that is invalid or lacks a needed key is logged and
    /// ignored.
    private func reload() async {
        do throws(MasterError) {
            let (text, configuration) = try Self.read(file)
            let (loadedText, old) = state.withLock { ($0.text, $0.plugins) }
            if text == loadedText { return }
            var plugins: [KMSPlugin] = []
            for settings in Self.plugins(of: configuration) {
                if let existing = old.first(where: { $0.settings == settings }) {
                    plugins.append(existing)
                    continue
                }
                let created = KMSPlugin(settings, store: replica, group: group, logger: logger)
                await created.start()
                plugins.append(created)
            }
            let all = plugins, keys = KeyRing(configuration, plugin: Self.sealer(all))
            do throws(MasterError) { try Self.requireKeys(replica.view(), keys, file) } catch {
                for plugin in all where !old.contains(where: { $0 === plugin }) { await plugin.stop() }
                throw error
            }
            use(configuration, all)
            state.withLock { ($0.text, $0.failure, $0.unreadable) = (text, LastingFailure(), []) }
            for plugin in old where !all.contains(where: { $0 === plugin }) { await plugin.stop() }
            logger.notice("loaded new encryption config content", metadata: ["file": "\(file)"])
        } catch { logOnce("error processing encryption config file \(file): \(error)") }
    }

    /// Logs an error unless it is the same as the last one.
    private func logOnce(_ text: String) {
        if state.withLock({ $0.failure.isNew(text) }) { logger.error("\(text)") }
    }

    /// Tells the others which keys this master has, and learns which ones they lack.
    private func exchangeFingerprints() async {
        let status = replica.status
        guard status.leader != nil, !status.isBehind else { return }
        let fingerprints = store.keys.fingerprints
        guard state.withLock({ $0.exchanged != (fingerprints, status.appliedIndex) }) else { return }
        do throws(StatusError) {
            try await KeyAgreement.record(fingerprints, of: masterName, in: replica)
        } catch { return logOnce("this master's key fingerprints could not be stored: \(error.message)") }
        let (before, configuration, plugins) = state.withLock { ($0.missingKeys, $0.configuration, $0.plugins) }
        if missingKeys(fingerprints, replica.view()) != before { use(configuration, plugins) }
        state.withLock { $0.exchanged = (fingerprints, status.appliedIndex) }
    }

    /// Rewrites values that are not stored as the current configuration demands, once it is known which keys all
    /// masters have.
    private func rewriteStaleValues() async {
        guard KeyAgreement.mastersWithoutRecord(otherMasters, replica.view()).isEmpty else { return }
        while let fence = state.withLock({ $0.fence }), !Task.isCancelled {
            let (unreadable, checked) = state.withLock { ($0.unreadable, $0.checkedRevision) }
            let view = store.view()
            let stale = StoredKeys.stale(view, modifiedAfter: checked, limit: Self.rewriteBatchSize, except: unreadable)
            if stale.isEmpty {
                // A KMS plugin may change its key at any time, so with a plugin every search reads all values.
                state.withLock { state in
                    if view.allowsEncryptedValues && state.plugins.isEmpty { state.checkedRevision = view.revision }
                }
                break
            }
            for key in stale {
                do throws(StatusError) {
                    let isReadable = try await StoredKeys.reencrypt(key, in: store, fence: fence)
                    state.withLock { state in
                        if isReadable { state.rewrittenCount += 1 } else { state.unreadable.insert(key) }
                    }
                } catch { return logOnce("failed to re-encrypt values: \(error.message)") }
            }
        }
        let rewrittenCount = state.withLock { exchange(&$0.rewrittenCount, with: 0) }
        if rewrittenCount > 0 {
            logger.notice("\(rewrittenCount) values were rewritten to match the encryption configuration")
        }
    }
}
