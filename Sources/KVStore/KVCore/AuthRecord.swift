// The users and roles of a store, as one replicated value beside the keys. The state machine does not interpret the
// value: members check permissions before they propose. It only refuses a transaction that was checked against another
// version of the value, so a member with a stale state cannot write with a permission that has ended.

/// The encoded users and roles. Changing them creates no revision of the store and no event.
package struct AuthRecord: Hashable, Sendable {
    /// The size limit of `bytes`. The value is written with every batch of the state database.
    package static let bytesMax = 1 << 20

    /// Counts the changes of the value, from 1. A store without the value has version 0.
    package let version: UInt64
    /// Whether transactions must name the version that they were checked against.
    package let isEnforced: Bool
    package let bytes: [UInt8]
    package let hash64: UInt64

    package init(version: UInt64, isEnforced: Bool, bytes: [UInt8]) {
        self.version = version
        self.isEnforced = isEnforced
        self.bytes = bytes
        var hash = Hash64()
        hash.add(version)
        hash.add(isEnforced ? 1 : 0)
        hash.add(bytes)
        hash64 = hash.value
    }
}

extension StateMachine {
    /// Stores the record if it is the successor of the current one.
    mutating func set(_ record: AuthRecord) -> Outcome {
        // Refused until the cluster has agreed on an entry format version in which all members enforce the record.
        guard clusterVersion >= EntryFormat.auth else { return .refused(.unsupportedVersion(EntryFormat.auth)) }
        guard record.bytes.count <= AuthRecord.bytesMax else { return .refused(.malformed) }
        guard record.version == (auth?.version ?? 0) &+ 1 else { return .refused(.authChanged) }
        auth = record
        return .done(revision)
    }
}

extension Command {
    /// The command for a transaction. `auth` is the version of the `AuthRecord` that permitted it, if one did.
    package init(_ txn: Txn, auth: UInt64?) {
        if let auth { self = .authorizedTxn(txn, auth: auth) } else { self = .txn(txn) }
    }
}

extension ByteWriter {
    package mutating func put(auth record: AuthRecord) {
        put(record.version)
        put(flag: record.isEnforced)
        put(record.bytes)
    }
}

extension ByteReader {
    package mutating func authRecord() throws(DecodeError) -> AuthRecord {
        AuthRecord(version: try unsigned(), isEnforced: try flag(), bytes: try data())
    }
}
