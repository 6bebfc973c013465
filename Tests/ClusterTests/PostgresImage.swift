// An image of the machine's own PostgreSQL, made as `make up` makes its images: the programs with the libraries that
// they load, busybox for a shell, and a user to run as.
import Glibc
import NodeSetup
import System

enum PostgresImage {
    static let reference = "tern.local/postgres:1"
    static let user = 999
    private static let programs = ["postgres", "initdb", "psql"]
    /// The files that a new database refers to.
    private static let modules = ["plpgsql.so", "dict_snowball.so"]

    /// The newest version in Debian's place; nil when there is none.
    static let version: Int? = Files.names(in: "/usr/lib/postgresql").compactMap { Int($0) }.filter {
        Files.exists("/usr/lib/postgresql/\($0)/bin/postgres")
    }.max()

    static func archive() throws -> [UInt8] {
        guard let version else { throw TestClusterError(description: "PostgreSQL is not installed") }
        let (folder, share) = ("/usr/lib/postgresql/\(version)", "/usr/share/postgresql/\(version)")
        var image = ImageArchive(reference: reference, entrypoint: [])
        image.environment = ["PATH=\(folder)/bin:/bin"]
        var files = programs.map { "\(folder)/bin/\($0)" } + modules.map { "\(folder)/lib/\($0)" }
        guard let busybox = Subprocess.find("busybox") else { throw TestClusterError(description: "no busybox") }
        files += try libraries(of: files + [busybox])
        files += Files.names(in: share).map { "\(share)/\($0)" }.filter { !Files.isDirectory($0) }
        for part in ["timezonesets", "tsearch_data", "extension"] {
            let names = Files.names(in: "\(share)/\(part)").filter { part != "extension" || $0.hasPrefix("plpgsql") }
            files += names.map { "\(share)/\(part)/\($0)" }
        }
        add(folders: files + ["/bin/sh", "/etc/passwd", "/data/db"], to: &image)
        image.add(directory: "tmp", mode: 0o1777)
        for file in files {
            let mode = access(file, X_OK) == 0 ? 0o755 : 0o644
            image.add(file: String(file.dropFirst()), try Files.read(file), mode: mode)
        }
        image.add(file: "bin/busybox", try Files.read(busybox), mode: 0o755)
        for applet in try Subprocess.run([busybox, "--list"]).split(separator: "\n") where applet != "busybox" {
            image.add(link: "bin/\(applet)", to: "busybox")
        }
        image.add(file: "etc/passwd", Array("postgres:x:\(user):\(user)::/tmp:/bin/sh\n".utf8))
        return image.archive()
    }

    /// The paths that `ldd` prints, once each. It fails if one of the programs is static, and still lists the others.
    private static func libraries(of files: [String]) throws -> [String] {
        let listing = try Subprocess.attempt(["ldd"] + files).output
        let found = listing.split(separator: "\n").filter { !$0.hasSuffix(":") }.compactMap { line in
            line.split(whereSeparator: \.isWhitespace).first { $0.hasPrefix("/") }.map(String.init)
        }
        return Set(found).sorted()
    }

    private static func add(folders files: [String], to image: inout ImageArchive) {
        let folders = files.flatMap { file in
            let parts = file.split(separator: "/").dropLast()
            return parts.indices.map { parts[...$0].joined(separator: "/") }
        }
        for folder in Set(folders).sorted() { image.add(directory: folder) }
    }
}
