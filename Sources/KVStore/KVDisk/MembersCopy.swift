// A copy of the member list outside the state database. A member with a corrupt database needs the copy to know which
// peers to ask for a snapshot, and how many votes are a majority. The copy is written before the log entries with the
// same information are removed.
import Glibc
import KVCore
import Raft

/// The members as of some entry of the log; later changes are in the log.
package struct MembersCopy: Hashable, Sendable {
    /// The cluster's ID; nil if it is not known.
    package var cluster: UInt64?
    /// The Raft configuration: the IDs of voters and learners.
    package var configuration = Configuration.empty
    /// The members' names and addresses.
    package var members: [Member] = []
    private static let magic: UInt64 = 0x7465_726e_6d65_6d31

    package init(cluster: UInt64?, configuration: Configuration, members: [Member]) {
        self.cluster = cluster
        self.configuration = configuration
        self.members = members
    }

    /// Decodes a copy; nil if the bytes are damaged.
    package init?(decoding bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            guard try reader.fixed() == Self.magic else { return nil }
            cluster = try reader.optional { (r: inout ByteReader) throws(DecodeError) in try r.fixed() }
            let encodedConfiguration = try reader.data()
            members = try reader.list { (r: inout ByteReader) throws(DecodeError) in try r.member() }
            let checksum = try reader.fixed()
            guard reader.isAtEnd, checksum == StateStore.checksum([Array(bytes.dropLast(8))]) else { return nil }
            // No bytes stand for the empty configuration.
            guard !encodedConfiguration.isEmpty else { return }
            guard let configuration = Configuration(decoding: encodedConfiguration) else { return nil }
            self.configuration = configuration
        } catch { return nil }
    }

    /// Reads the copy from `medium`; nil if it is missing, damaged or belongs to another cluster.
    package init?(_ medium: any MembersMedium, cluster: UInt64?) {
        guard let copy = medium.read().flatMap(MembersCopy.init(decoding:)),
            cluster == nil || copy.cluster == nil || copy.cluster == cluster
        else { return nil }
        self = copy
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        writer.put(fixed: Self.magic)
        writer.put(optional: cluster) { $0.put(fixed: $1) }
        writer.put(configuration.voters.isEmpty ? [] : configuration.encode())
        writer.put(list: members) { $0.put($1) }
        writer.put(fixed: StateStore.checksum([writer.bytes]))
        return writer.bytes
    }
}

/// The storage of the copy of the membership.
package protocol MembersMedium: Sendable {
    /// The stored bytes; nil if there are none.
    func read() -> [UInt8]?
    /// Replaces the copy atomically and durably: after a crash, either the old or the new copy exists.
    func write(_ bytes: [UInt8]) throws(DiskError)
}

/// A small file beside the database.
struct MembersFile: MembersMedium {
    private static let bytesMax = 1 << 20
    let directory: String
    private var path: String { directory + "/members" }

    init(_ directory: String) { self.directory = directory }

    func read() -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: Self.bytesMax)
        let count = Glibc.read(descriptor, &bytes, bytes.count)
        return count > 0 ? Array(bytes[..<count]) : nil
    }

    func write(_ bytes: [UInt8]) throws(DiskError) {
        let newPath = path + ".new"
        let descriptor = openPatiently(newPath, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .errno(newPath) }
        let count = Glibc.write(descriptor, bytes, bytes.count)
        let isSynced = count == bytes.count && fsync(descriptor) == 0
        let failure = count >= 0 && count < bytes.count ? DiskError.full("\(newPath): no room") : .errno(newPath)
        close(descriptor)
        guard isSynced else { throw failure }
        guard rename(newPath, path) == 0 else { throw .errno(newPath) }
        try DataDirectory.sync(directory)
    }
}

extension DiskError {
    /// The error of the last system call.
    static func errno(_ context: String) -> DiskError {
        let code = Glibc.errno
        return code == ENOSPC || code == EDQUOT
            ? .full("\(context): errno \(code)") : .failed("\(context): errno \(code)")
    }
}
