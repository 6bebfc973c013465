// Prepares an image archive for import into the container runtime. The runtime accepts only uncompressed archives and
// drops unnamed images, so this decompresses the archive and supplies a name if needed.
import API
import Glibc
import Operations
import Program
import System

package struct SavedArchive {
    private static let timeoutSeconds = 3600
    private let file: String
    /// The path of the uncompressed archive; the same as `file` if that is not compressed.
    private let uncompressedFile: String

    /// Calls `body` with the archive, unpacked if necessary, and removes the unpacked copy afterwards.
    package static func open(_ file: String, _ body: (SavedArchive) throws -> Void) throws {
        guard Files.exists(file) else { throw CommandFailure("\(file): no such file") }
        let descriptor = Glibc.open(file, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", file) }
        defer { close(descriptor) }
        // The first bytes identify the compression format.
        var magicBytes = [UInt8](repeating: 0, count: 6)
        let count = read(descriptor, &magicBytes, magicBytes.count)
        guard count >= 0 else { throw FileError("read", file) }
        guard let unpacker = SavedImages.unpacker(Array(magicBytes.prefix(count))) else {
            return try body(SavedArchive(file: file, uncompressedFile: file))
        }
        // `unpacker.source` is the Debian package that contains the decompression program.
        guard Subprocess.find(unpacker.command[0]) != nil else {
            throw CommandFailure(
                "\(file): \(unpacker.command[0]) is missing: \(PackageAdvice.install([unpacker.source]))")
        }
        // Uses /var/tmp, because /tmp is often a tmpfs and too small for a large archive.
        let uncompressedFile = "/var/tmp/tern-images-\(getpid())-\(UInt32.random(in: 0 ... .max)).tar"
        defer { unlink(uncompressedFile) }
        try Subprocess.run(
            // The shell redirects the output to a private file: `$0` is that file and `$@` the decompression command.
            ["sh", "-c", "umask 077; target=$0; exec \"$@\" >\"$target\"", uncompressedFile] + unpacker.command + [
                file
            ],
            timeoutSeconds: timeoutSeconds)
        try body(SavedArchive(file: file, uncompressedFile: uncompressedFile))
    }

    /// Imports the images and returns the lines to show to the user. `runCtrImages` runs `ctr images` with the
    /// given arguments on the runtime's machine. `name` is used if the archive names no image.
    package func load(name: String?, _ runCtrImages: ([String]) throws -> String) throws -> [String] {
        let (archivedNames, isOCILayout) = try names()
        // The arguments for `ctr images`.
        var arguments = ["import"]
        if archivedNames.isEmpty {
            guard let name else {
                throw CommandFailure("\(file) names no image: give it a name, such as --name example.com/app:1")
            }
            arguments += ["--index-name", try qualifiedName(name)]
        }
        var lines = try runCtrImages(arguments + [uncompressedFile]).split(whereSeparator: \.isNewline).map(String.init)
        for name in archivedNames {
            // The runtime looks up fully qualified names for pods. `ctr` qualifies those of Docker's manifest itself.
            let fullName = try qualifiedName(name)
            if isOCILayout, fullName != name { _ = try runCtrImages(["tag", "--force", name, fullName]) }
        }
        if archivedNames.isEmpty || lines.isEmpty {
            lines = try (archivedNames.isEmpty ? [name ?? ""] : archivedNames).map { "loaded \(try qualifiedName($0))" }
        }
        return lines
    }

    /// Returns the fully qualified name, such as `docker.io/library/nginx:latest` for `nginx`. Throws if it is invalid.
    private func qualifiedName(_ name: String) throws -> String {
        guard let qualifiedName = SavedImages.qualifiedName(name) else {
            throw CommandFailure("'\(name)' is no name of an image")
        }
        return qualifiedName
    }

    /// The image names in the archive, from an OCI layout's index or else from Docker's manifest.
    private func names() throws -> (names: [String], isOCILayout: Bool) {
        let index = try document("index.json"), manifest = try index == nil ? document("manifest.json") : nil
        guard index != nil || manifest != nil else { throw CommandFailure("\(file) is no archive of images") }
        return (SavedImages.names(index: index, manifest: manifest), index != nil)
    }

    /// Reads a JSON file from the archive; nil if there is no such file.
    private func document(_ name: String) throws -> JSON? {
        for member in [name, "./\(name)"] {
            let result = try Subprocess.attempt(
                ["tar", "--occurrence=1", "-xOf", uncompressedFile, member], timeoutSeconds: Self.timeoutSeconds)
            guard result.status == 0 else { continue }
            do { return try JSON.parse(Array(result.output.utf8)) } catch {
                throw CommandFailure("\(file): its \(name) cannot be read: \(error)")
            }
        }
        return nil
    }
}
