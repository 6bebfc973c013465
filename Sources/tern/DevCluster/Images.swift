// The images that `make up` provides. They are built here from the machine's busybox, so that no registry is needed.
// `tern.local/web` answers HTTP on port 8080 with its pod's name and version. `tern.local/tools` has a shell, the usual
// tools, and the machine's own wget, because the wget in Debian's busybox crashes when given a timeout.
import NodeSetup
import Program
import System

enum ClusterImages {
    /// Version of the images' content: increase it with each change, so that workers get the new images.
    static let contentVersion = 4

    /// The images, each with the name of its archive file.
    static func all(busybox: Busybox, wget: ProgramFiles?) -> [(file: String, image: ImageArchive)] {
        [
            ("web-1.tar", web(busybox, version: "1")),
            ("web-2.tar", web(busybox, version: "2")),
            ("tools-1.tar", tools(busybox, wget))
        ]
    }

    /// Adds the directories, Busybox with its links, and the users. `wget` takes the place of that applet.
    private static func addBaseFiles(_ image: inout ImageArchive, _ busybox: Busybox, wget: ProgramFiles? = nil) {
        let libraries = busybox.files.libraries.merging(wget?.libraries ?? [:]) { first, _ in first }
        let folders = ["bin", "etc", "root", "tmp", "www", "var", "usr", "usr/bin"] + libraries.keys.flatMap(parents)
        for folder in Set(folders).sorted() { image.add(directory: folder, mode: folder == "tmp" ? 0o1777 : 0o755) }
        for (path, content) in libraries.sorted(by: { $0.key < $1.key }) { image.add(file: path, content, mode: 0o755) }
        let hiddenApplet = wget == nil ? "" : "wget"
        image.add(file: "bin/busybox", hiding(hiddenApplet, in: busybox.files.program), mode: 0o755)
        // The shell of some builds finds an applet only by its link.
        for applet in busybox.applets where applet != hiddenApplet { image.add(link: "bin/\(applet)", to: "busybox") }
        if let wget { image.add(file: "bin/wget", wget.program, mode: 0o755) }
        image.add(
            file: "etc/passwd", Array("root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n".utf8))
        image.add(file: "etc/group", Array("root:x:0:\nnobody:x:65534:\n".utf8))
    }

    private static func parents(of path: String) -> [String] {
        let parts = path.split(separator: "/").dropLast()
        return parts.indices.map { parts[...$0].joined(separator: "/") }
    }

    /// Hides an applet in a Busybox binary, because its shell may prefer its own applets to programs in PATH. Only the
    /// last letter changes, since the list of applets must stay sorted.
    private static func hiding(_ applet: String, in busybox: [UInt8]) -> [UInt8] {
        // The names of the applets are separated by NUL bytes.
        let entry = [0] + Array(applet.utf8) + [0]
        guard !applet.isEmpty, let range = busybox.firstRange(of: entry) else { return busybox }
        var patched = busybox
        patched[range.upperBound - 2] = UInt8(ascii: "_")
        return patched
    }

    /// Builds the web image. Its start script traps SIGTERM, because a container's pid 1 has no default signal actions.
    private static func web(_ busybox: Busybox, version: String) -> ImageArchive {
        let script = """
            #!/bin/sh
            mkdir -p /tmp/www
            echo "$(hostname) version \(version)" > /tmp/www/index.html
            trap 'kill $child; exit 0' TERM INT
            httpd -f -p 8080 -h /tmp/www &
            child=$!
            wait $child

            """
        var image = ImageArchive(reference: "tern.local/web:\(version)", entrypoint: ["/bin/start"])
        addBaseFiles(&image, busybox)
        image.add(file: "bin/start", Array(script.utf8), mode: 0o755)
        return image
    }

    private static func tools(_ busybox: Busybox, _ wget: ProgramFiles?) -> ImageArchive {
        let script = """
            #!/bin/sh
            trap 'kill $child; exit 0' TERM INT
            sleep 2147483647 &
            child=$!
            wait $child

            """
        var image = ImageArchive(reference: "tern.local/tools:1", entrypoint: [], command: ["/bin/start"])
        addBaseFiles(&image, busybox, wget: wget)
        // Limits wget to one try. With the default of 20, a command would take 20 times its timeout.
        if wget != nil { image.add(file: "etc/wgetrc", Array("tries = 1\n".utf8)) }
        image.add(file: "bin/start", Array(script.utf8), mode: 0o755)
        return image
    }
}

/// The machine's busybox, which may be linked statically or dynamically.
struct Busybox {
    let files: ProgramFiles
    let applets: [String]

    init() throws {
        guard let files = try ProgramFiles("busybox") else { throw CommandFailure("busybox is missing: install it") }
        self.files = files
        applets = try Subprocess.run(["busybox", "--list"]).split(separator: "\n").map(String.init)
            .filter { $0 != "busybox" }
    }
}

/// A program of this machine with its loader and the shared libraries that it needs, to be copied into an image.
struct ProgramFiles {
    var program: [UInt8]
    /// The libraries, by the paths where the program looks for them, without the leading slash.
    var libraries: [String: [UInt8]] = [:]

    /// Reads a program and its libraries; nil if the machine has no such program, or only a link to Busybox.
    init?(_ name: String) throws {
        guard let path = Subprocess.find(name).flatMap(Files.realPath),
            name == "busybox" || Files.lastComponent(path) != "busybox"
        else { return nil }
        // `ldd` fails for a static program.
        let listing = try Subprocess.attempt(["ldd", path])
        var paths = listing.status == 0 ? Self.paths(listing.output) : []
        // libc loads these at run time to resolve host names; `ldd` does not list them.
        if let libc = paths.first(where: { $0.hasSuffix("/libc.so.6") }) {
            let folder = libc.dropLast("libc.so.6".count)
            paths += ["libnss_dns.so.2", "libnss_files.so.2", "libresolv.so.2"].map { folder + $0 }.filter(Files.exists)
        }
        program = try Files.read(path)
        for library in paths { libraries[String(library.dropFirst())] = try Files.read(library) }
    }

    /// The absolute paths in the output of `ldd`: `libz.so.1 => /lib/libz.so.1 (0x7f...)`, `/lib64/ld-linux-x86-64.so.2
    /// (0x7f...)`.
    static func paths(_ listing: String) -> [String] {
        listing.split(separator: "\n").compactMap { line in
            line.split(whereSeparator: \.isWhitespace).first { $0.hasPrefix("/") }.map(String.init)
        }
    }
}
