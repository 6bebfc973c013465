// The record of a machine that is being removed, and the files that it erases. The record is written before the first
// step that cannot be undone and is deleted last, so a repeated command needs none of the erased files.
import API
import Objects
import System

package struct Departure: Hashable, Sendable {
    /// The folders in which Tern keeps credentials. An operator's own files may lie there too, and stay.
    package enum Folder: Sendable {
        case data, settings

        /// Whether Tern made this entry. Copies that a command has set aside have a suffix.
        package func owns(_ entry: String) -> Bool {
            let names: [String]
            switch self {
            case .data:
                if ["worker", "cluster-flags", "offsite", "restoring", "quotas.json"].contains(entry) { return true }
                names = ["pki", "store", "adoption", "join-progress", "last-drill.json", "last-backup"]
            case .settings: names = ["kubeconfig", "super-admin.conf", "master.env", "worker.env"]
            }
            return names.contains { entry == $0 || entry.hasPrefix("\($0).") }
        }

        package func paths(in directory: String) throws(FileError) -> [String] {
            guard Files.exists(directory) else { return [] }
            return try Files.list(directory).filter(owns).sorted().map { "\(directory)/\($0)" }
        }
    }

    package struct StillMounted: Error, CustomStringConvertible {
        package let description: String
    }

    package let name: String
    package let dataDirectory: String
    /// The other masters as `host:port`, while the cluster may still have this machine; otherwise empty.
    package var servers: [String]

    package init(name: String, dataDirectory: String, servers: [String] = []) {
        (self.name, self.dataDirectory, self.servers) = (name, dataDirectory, servers)
    }

    package static func file(in settingsDirectory: String) -> String { "\(settingsDirectory)/leaving.json" }

    /// nil if no removal has begun.
    package init?(in settingsDirectory: String) throws {
        guard Files.exists(Self.file(in: settingsDirectory)) else { return nil }
        let tree: JSON = try JSON.parse(try Files.read(Self.file(in: settingsDirectory)))
        self.init(
            name: tree[text: "name"], dataDirectory: tree[text: "path"],
            servers: tree[list: "addresses"].compactMap(\.string))
    }

    package func write(in settingsDirectory: String) throws(FileError) {
        let tree: JSON = [
            "name": .string(name), "path": .string(dataDirectory), "addresses": .array(servers.map { .string($0) })
        ]
        try Files.write(tree.serialized(), to: Self.file(in: settingsDirectory), mode: 0o600, isDurable: true)
    }

    /// Deletes a file or a directory. A directory on a disk of its own, mounted or linked, is emptied.
    package static func erase(_ path: String) throws {
        if Files.isDirectory(path), let directory = Files.realPath(path) {
            if let mounted = try Files.mountPoints(below: directory).first {
                throw StillMounted(description: "\(mounted) is mounted: unmount it, then repeat this")
            }
            for entry in try Files.list(directory) { try Files.removeTree("\(directory)/\(entry)") }
            if try Files.mountPoints(below: Files.parent(of: directory)).contains(directory) { return }
        }
        try Files.removeTree(path)
    }
}
