// How much more memory a process could get before the kernel kills it: the least of what its machine has available and
// of what each cgroup above it leaves. Cached files count as room, because the kernel drops them first. No I/O.
import System

package enum MemoryRoom {
    /// The names in one version of the cgroup file system.
    private struct Version {
        var mount: String
        var limit: String
        var usage: String
        var cached: [String]
    }

    private static let first: Version = Version(
        mount: "/sys/fs/cgroup/memory", limit: "memory.limit_in_bytes", usage: "memory.usage_in_bytes",
        cached: ["total_active_file", "total_inactive_file"])
    private static let second: Version = Version(
        mount: "/sys/fs/cgroup", limit: "memory.max", usage: "memory.current", cached: ["active_file", "inactive_file"])
    /// The first version writes "no limit" as a number above this.
    private static let limitMax: Int64 = 1 << 60

    /// The folders of the cgroups that can limit a process, from the text of its `/proc/self/cgroup`.
    package static func groups(_ membership: String, controller: Substring = "memory") -> [String] {
        let rows: [[Substring]] = membership.split(separator: "\n").map {
            $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
        }.filter { $0.count == 3 }
        let own: [Substring]? = rows.first { $0[1].split(separator: ",").contains(controller) }
        guard let row = own ?? rows.first(where: { $0[1].isEmpty }) else { return [] }
        var folders: [String] = [own == nil ? second.mount : "\(second.mount)/\(controller)"]
        for step in row[2].split(separator: "/") { folders.append("\(folders[folders.count - 1])/\(step)") }
        return folders
    }

    /// `read` returns the text of a file, or nil if there is none. The result is nil if no file tells.
    package static func bytes(groups: [String], read: (String) -> String?) -> Int64? {
        let available: Int64? = read("/proc/meminfo").flatMap { figure("MemAvailable:", in: $0) }
        let version: Version = groups.first == first.mount ? first : second
        let rooms: [Int64] = groups.compactMap { (group: String) -> Int64? in
            guard let limit = read("\(group)/\(version.limit)").flatMap(number), limit < limitMax,
                let usage = read("\(group)/\(version.usage)").flatMap(number),
                let statistics = read("\(group)/memory.stat")
            else { return nil }
            let cached: Int64 = version.cached.reduce(0) { $0 &+ (figure($1, in: statistics) ?? 0) }
            return max(0, limit &- usage &+ cached)
        }
        return (rooms + (available.map { [$0 &* 1024] } ?? [])).min()
    }

    /// The most memory that the process may have: the least of the machine's and of its cgroups' limits.
    package static func capacity(groups: [String], read: (String) -> String?) -> Int64? {
        let total: Int64? = read("/proc/meminfo").flatMap { figure("MemTotal:", in: $0) }
        let version: Version = groups.first == first.mount ? first : second
        let limits: [Int64] = groups.compactMap { read("\($0)/\(version.limit)").flatMap(number) }
        return (limits.filter { $0 < limitMax } + (total.map { [$0 &* 1024] } ?? [])).min()
    }

    private static func number(_ text: String) -> Int64? { Int64(text.prefix { $0.isNumber }) }

    /// The number on the line that begins with the word `name`. It reads no further, because this runs all the time.
    private static func figure(_ name: String, in text: String) -> Int64? {
        var rest: Substring.UTF8View = text[...].utf8
        while !rest.isEmpty {
            let end: Substring.Index = rest.firstIndex(of: UInt8(ascii: "\n")) ?? rest.endIndex
            if rest.starts(with: "\(name) ".utf8) {
                return Int64(Substring(rest[..<end]).split(separator: " ").dropFirst().first ?? "")
            }
            rest = rest[end...].dropFirst()
        }
        return nil
    }
}

extension MemoryRoom {
    private static let ownGroups: [String] = groups(kernelFile("/proc/self/cgroup") ?? "")

    /// `bytes` for this process.
    package static var ownBytes: Int64? { bytes(groups: ownGroups, read: kernelFile) }
    /// `capacity` for this process.
    package static var ownCapacity: Int64? { capacity(groups: ownGroups, read: kernelFile) }

    /// A kernel has the files of only one kind of cgroups, so a missing one is no fault.
    private static func kernelFile(_ path: String) -> String? {
        do { return try Files.text(path) } catch { return nil }
    }
}
