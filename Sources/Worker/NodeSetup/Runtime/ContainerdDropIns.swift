// Merges the operator's drop-in files, such as runtimes for RuntimeClasses, into the configuration of the worker's own
// containerd. They are merged value by value, because containerd's own `imports` would replace a plugin's whole
// section, including the worker's network and sandbox image.
import NetPKI
import System

package struct ContainerdDropIns: Sendable {
    private static let bytesMax = 1 << 20
    private static let filesMax = 100
    /// The top-level keys that drop-in files cannot override, because the worker depends on their values.
    private static let protectedKeys: Set<String> = ["version", "root", "state", "imports", "grpc", "ttrpc"]
    /// The name of the CRI table in containerd 2, and the older name to which it is translated.
    private static let criTable = (
        current: ["plugins", "io.containerd.cri.v1.runtime"], older: ["plugins", "io.containerd.grpc.v1.cri"]
    )

    /// A folder with files `*.toml`; it need not exist.
    package var folder: String

    package init(folder: String) { self.folder = folder }

    /// The configuration with all drop-ins, in the order of the files' names. An unreadable file is skipped and
    /// reported in `problems`: a mistake in it must not stop the node's other pods.
    package func merged(into text: String) -> (text: String, problems: [String]) {
        let names: [String]
        do throws(FileError) { names = try Files.listIfPresent(folder).filter { $0.hasSuffix(".toml") } } catch {
            return (text, ["\(error)"])
        }
        guard !names.isEmpty else { return (text, []) }
        var problems: [String] = []
        do throws(TOMLError) {
            var tables = try TOMLTables(text)
            for name in names.prefix(Self.filesMax) {
                do { tables.merge(try read("\(folder)/\(name)")) } catch {
                    problems.append("\(folder)/\(name): \(error)")
                }
            }
            if names.count > Self.filesMax { problems.append("\(folder): only \(Self.filesMax) files are read") }
            return (tables.text, problems)
        } catch { return (text, ["containerd's configuration: \(error)"]) }
    }

    private func read(_ path: String) throws -> TOMLTables {
        var tables = try TOMLTables(try SavedText.read(path, limit: Self.bytesMax))
        // `$0` is a value's path, so `$0[0]` is its top-level table or key.
        tables.filter { !Self.protectedKeys.contains($0[0]) }
        tables.rename(Self.criTable.current, to: Self.criTable.older)
        return tables
    }
}
