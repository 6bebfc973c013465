// Directories of tenants: where paths lead, with and without openat2, and trees as a tenant may leave them behind.
import Glibc
import System
import TestSupport
import Testing

/// Runs `body` with a new directory that has the folders `volume` and `outside`, each with a file.
private func inScratch(_ body: (_ root: String, _ volume: TenantDirectory) throws -> Void) throws {
    var template = Array("/tmp/tern-system-XXXXXX".utf8CString)
    let root = try #require(mkdtemp(&template).map { String(cString: $0) })
    defer { do { try Files.removeTree(root) } catch { Issue.record("\(error)") } }
    for folder in ["volume/a/b", "outside"] {
        try Files.makeDirectory("\(root)/\(folder)")
        try Files.write(folder, to: "\(root)/\(folder)/file")
    }
    try body(root, try TenantDirectory(root + "/volume"))
}

/// The error of `body`, or 0.
private func code(_ body: () throws(FileError) -> Void) -> Int32 {
    do throws(FileError) { try body() } catch { return error.code }
    return 0
}

struct TenantDirectoryTests {
    @Test(arguments: [false, true]) func `no path leads out of the directory`(byParts: Bool) throws {
        try inScratch { root, volume in
            let links = [
                ("in", "a/b"), ("out", "../outside"), ("absolute", root + "/volume/a/b"), ("far", root + "/outside"),
                ("up", "a/../a/b"), ("loop", "loop"), ("proc", "/proc/self/root")
            ]
            for (name, target) in links { try Files.link(target, at: "\(root)/volume/\(name)") }
            // A letter's accent after the slash makes one character of both.
            try Files.write("", to: root + "/outside/\u{301}x")
            let rows: [(path: String, code: Int32)] = [
                ("a/b/file", 0), ("/a//b/./file", 0), ("in/file", 0), ("absolute/file", 0), ("up/file", 0),
                ("a/../a/b/file", 0), ("", 0), ("out/file", EXDEV), ("far/file", EXDEV), ("../outside/file", EXDEV),
                ("out/\u{301}x", EXDEV), ("proc/etc", EXDEV), ("loop", ELOOP), ("a/none", ENOENT),
                ("a/b/file/x", ENOTDIR)
            ]
            for (path, expected) in rows {
                let found = code { () throws(FileError) in _ = try volume.open(path, byParts: byParts) }
                #expect(found == expected, "\(path)")
            }
            for path in ["in/file", "absolute/file", "out/file", "a/../in/file"] {
                let found = code { () throws(FileError) in
                    _ = try volume.open(path, links: .refused, byParts: byParts)
                }
                #expect(found == ELOOP, "\(path)")
            }
        }
    }

    @Test func `missing directories are made with the wanted mode, but none that a link names`() throws {
        try inScratch { root, volume in
            try Files.link("missing", at: root + "/volume/link")
            let made = try volume.open("a/new/deep", making: 0o2777)
            #expect(made.status?.permissions == 0o2777)
            #expect(Files.status(root + "/volume/a/new")?.permissions == 0o2777)
            #expect(code { () throws(FileError) in _ = try volume.open("link/x", making: 0o755) } == ENOENT)
            #expect(!Files.exists(root + "/volume/missing"))
        }
    }

    @Test func `only regular files are read, and nothing waits for a pipe`() throws {
        try inScratch { root, volume in
            #expect(mkfifo(root + "/volume/pipe", 0o600) == 0)
            try Files.link("/dev/zero", at: root + "/volume/zero")
            #expect(try volume.read("a/b/file") == Array("volume/a/b".utf8))
            #expect(try volume.read("a/b/file", limit: 3) == Array("vol".utf8))
            for (name, expected) in [("pipe", EINVAL), ("a", EINVAL), ("zero", EXDEV)] {
                #expect(code { () throws(FileError) in _ = try volume.read(name) } == expected, "\(name)")
            }
        }
    }

    @Test func `work on entries refuses names that are paths`() throws {
        try inScratch { root, volume in
            for name in ["", ".", "..", "../outside", "a/b"] {
                #expect(code { () throws(FileError) in try volume.remove(name) } == EINVAL, "\(name)")
                #expect(code { () throws(FileError) in try volume.write([], to: name, mode: 0o600) } == EINVAL)
                #expect(volume.status(name) == nil)
            }
            #expect(Files.exists(root + "/outside/file"))
        }
    }

    @Test func `a deep tree is counted and removed with few open files`() throws {
        try inScratch { root, volume in
            var directory = open(root + "/volume/a", O_RDONLY | O_DIRECTORY)
            for _ in 0..<2000 {
                #expect(mkdirat(directory, "deep", 0o755) == 0)
                close(openat(directory, "file", O_WRONLY | O_CREAT, 0o600))
                let next = openat(directory, "deep", O_RDONLY | O_DIRECTORY)
                close(directory)
                directory = next
            }
            close(directory)
            var limit = rlimit()
            #expect(getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
            let before = limit.rlim_cur
            limit.rlim_cur = rlim_t(try Files.list("/proc/self/fd").compactMap { Int($0) }.max() ?? 0) + 100
            #expect(setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit) == 0)
            defer {
                limit.rlim_cur = before
                setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            }
            var count = 0
            try volume.forEachFile { _ throws(FileError) in
                count += 1
                return true
            }
            // Beside the 2000 directories with their files: a, a/b and a/b/file.
            #expect(count == 4003)
            try volume.remove("a")
            #expect(try volume.names() == [])
        }
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root")) func `removal stops at a mount, whose files stay`() throws
    {
        try inScratch { root, volume in
            try Files.bindMount(root + "/outside", at: root + "/volume/a/b")
            #expect(code { () throws(FileError) in try volume.remove("a") } == EBUSY)
            #expect(Files.exists(root + "/outside/file"))
            try Files.unmount(root + "/volume/a/b")
            try volume.remove("a")
            #expect(Files.exists(root + "/outside/file"))
        }
    }
}

struct DurableFileTests {
    @Test func `a file that cannot be written leaves the old one and nothing beside it`() throws {
        try inScratch { root, _ in
            let path = root + "/outside/file"
            try Files.write("new", to: path, mode: 0o640, isDurable: true)
            #expect(try Files.text(path) == "new")
            #expect(Files.status(path)?.permissions == 0o640)
            #expect(code { () throws(FileError) in try Files.write("x", to: root + "/volume/a", isDurable: true) } != 0)
            #expect(try Files.list(root + "/volume") == ["a"])
            #expect(code { () throws(FileError) in try Files.write("x", to: root + "/none/x") } == ENOENT)
        }
    }
}
