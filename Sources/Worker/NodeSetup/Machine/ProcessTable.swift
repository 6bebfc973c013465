// A snapshot of the machine's process tree from /proc, with what is needed to stop containers.
import System
import Glibc

package struct ProcessTable: Sendable {
    package struct Entry: Hashable, Sendable {
        package var pid: pid_t
        package var parent: pid_t
        package var arguments: [String]

        package init(pid: pid_t, parent: pid_t, arguments: [String]) {
            self.pid = pid
            self.parent = parent
            self.arguments = arguments
        }
    }

    /// Command lines are truncated to this length.
    private static let argumentBytesMax = 16_384

    package var entries: [Entry]

    package init(entries: [Entry]) { self.entries = entries }

    /// Reads all processes. Those that end meanwhile are left out.
    package static func read() -> ProcessTable {
        ProcessTable(
            entries: Files.names(in: "/proc").compactMap { name in
                guard let pid = pid_t(name) else { return nil }
                do throws(FileError) {
                    guard let parent = parent(try Files.text("/proc/\(pid)/stat", limit: 4096)) else { return nil }
                    let line = try Files.text("/proc/\(pid)/cmdline", limit: argumentBytesMax)
                    return Entry(pid: pid, parent: parent, arguments: line.split(separator: "\0").map(String.init))
                } catch { return nil }
            })
    }

    /// Extracts the parent's ID from `/proc/PID/stat`. It starts at the last `)`, because the program's name may
    /// contain spaces and parentheses.
    package static func parent(_ stat: String) -> pid_t? {
        guard let nameEnd = stat.lastIndex(of: ")") else { return nil }
        let fields = stat[stat.index(after: nameEnd)...].split(separator: " ")
        // The state comes first, then the parent's ID.
        return fields.count > 1 ? pid_t(fields[1]) : nil
    }

    /// Returns the shim processes, one per pod, of the containerd that listens on `socket`.
    package func shims(ofRuntimeAt socket: String) -> [pid_t] {
        entries.filter { entry in
            guard entry.arguments.first?.contains("containerd-shim") == true,
                let flagIndex = entry.arguments.firstIndex(of: "-address")
            else { return false }
            return entry.arguments.dropFirst(flagIndex + 1).first == socket
        }.map(\.pid)
    }

    /// The processes with this argument.
    package func processes(with argument: String) -> [pid_t] {
        entries.filter { $0.arguments.dropFirst().contains(argument) }.map(\.pid)
    }

    /// The children of these processes.
    package func children(of parents: [pid_t]) -> [pid_t] {
        let parents = Set(parents)
        return entries.filter { parents.contains($0.parent) }.map(\.pid)
    }

    /// All descendants of these processes.
    package func descendants(of parents: [pid_t]) -> [pid_t] {
        let byParent = Dictionary(grouping: entries, by: \.parent)
        var (descendants, unvisited) = (Set<pid_t>(), parents)
        while let parent = unvisited.popLast() {
            for child in byParent[parent] ?? [] where descendants.insert(child.pid).inserted {
                unvisited.append(child.pid)
            }
        }
        return descendants.sorted()
    }
}
