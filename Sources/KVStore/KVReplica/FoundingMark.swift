// The file `founding` holds a random ID of this data directory, and the directory IDs of the members that bootstrapped
// the cluster (the founders). A directory ID is lost with its disk, so other members can tell an interrupted first
// start from a replaced disk. The file is synced before any message contains the ID.
import KVCore
import NetPKI
import Raft

package struct FoundingMark: Hashable, Sendable {
    package static let fileName = "founding"
    private static let header = "tern founding 1"
    /// The random ID of this data directory.
    package let directory: UInt64
    /// The other members have confirmed that this member may take part.
    package private(set) var hasBegun = false
    /// Whether the other members have refused this member, because the cluster has data and this member has none.
    package private(set) var isRefused = false
    /// The directory ID of each founder, by member ID. Empty if this member joined a cluster whose founders had none.
    package private(set) var founders: Founders = [:]

    /// The mark of a directory that is used for the first time.
    private init() { directory = UInt64.random(in: 1 ... .max) }

    /// Reads the mark of a directory; nil if it has none, because a restore or a build before `41be169d` made it.
    package init?(_ folder: String) throws {
        let path = "\(folder)/\(Self.fileName)"
        guard PrivateFile.exists(path) else { return nil }
        let lines = try PrivateFile.read(path).split(separator: "\n")
        guard lines.count >= 2, lines[0] == Self.header,
            let directoryIDs = Self.hexFields(lines[1], "directory"), directoryIDs.count == 1
        else { throw ConfigurationError("\(path) is malformed") }
        directory = directoryIDs[0]
        (hasBegun, isRefused) = (lines.contains("begun"), lines.contains("refused"))
        for line in lines.dropFirst(2) where line != "begun" && line != "refused" {
            guard let pair = Self.hexFields(line, "founder"), pair.count == 2 else {
                throw ConfigurationError("\(path) is malformed")
            }
            founders[PeerID(pair[0])] = pair[1]
        }
    }

    /// Returns the existing mark, or creates one and syncs it to disk.
    static func readOrCreate(_ folder: String) throws -> FoundingMark {
        if let existing = try FoundingMark(folder) { return existing }
        let mark = FoundingMark()
        try mark.write(folder)
        return mark
    }

    /// Records the founders on disk. Must be called before this member votes.
    mutating func recordStart(with founders: Founders, in folder: String) throws {
        (hasBegun, isRefused) = (true, false)
        self.founders = founders
        try write(folder)
    }

    /// Records on disk that the other members have refused this member.
    mutating func recordRefusal(in folder: String) throws {
        isRefused = true
        try write(folder)
    }

    private func write(_ folder: String) throws {
        var text = "\(Self.header)\ndirectory \(String(directory, radix: 16))\n"
        if hasBegun { text += "begun\n" }
        if isRefused { text += "refused\n" }
        for (peer, directoryID) in founders.sorted(by: { $0.key < $1.key }) {
            text += "founder \(String(peer.rawValue, radix: 16)) \(String(directoryID, radix: 16))\n"
        }
        try PrivateFile.write(text, to: "\(folder)/\(Self.fileName)")
    }

    /// Parses a line that consists of `name` and hexadecimal numbers; nil for any other line.
    private static func hexFields(_ line: Substring, _ name: String) -> [UInt64]? {
        let words = line.split(separator: " ")
        guard words.first.map(String.init) == name else { return nil }
        let numbers = words.dropFirst().compactMap { UInt64($0, radix: 16) }
        return numbers.count == words.count - 1 ? numbers : nil
    }
}
