// After its last pass, a mirror equals its source, whatever has happened between the passes. So does a tree that has
// got the archive of a live pass and then the changes.
import Glibc
import System
import Testing
import TreeCopy

@Suite struct TreeCopyTests {
    private struct Stop: Error {}

    private static let start: String = """
        mkdir -p a/b gone swap1 swap2; echo 1 >a/b/kept; echo 2 >same; echo x >swap1/f; echo y >swap2/f; echo 3 >gone/f
        echo 4 >"$(printf 'odd\\377\\n-')"; echo 5 >one; ln one a/two; echo 6 >becomes-folder; mkdir becomes-link
        echo 7 >becomes-link/f; ln -s /etc link; mkfifo pipe; yes | head -c 3000000 >holes; yes | head -c 900000 >shrinks
        head -c 4096 /dev/zero >mapped; echo 8 >mode; echo 10 >shared; ln shared swap1/shared
        """
    /// The file `same` keeps its size and its time of modification.
    private static let changes: String = """
        touch -r same t; echo 9 1<>same; touch -r t same; rm -r t gone; mv swap1 t; mv swap2 swap1; mv t swap2
        echo more >>one; rm becomes-folder link; mkdir becomes-folder link; echo 0 >link/passwd; rm -r becomes-link
        ln -s a becomes-link; truncate -s 0 holes; truncate -s 4000000 holes; echo end >>holes; truncate -s 9 shrinks
        chmod 4711 mode; rm odd*
        """

    private func inScratch(_ body: (String) async throws -> Void) async throws {
        let output: String = try Subprocess.run(["mktemp", "-d"])
        let root: String = String(output.dropLast())
        defer { #expect(throws: Never.self) { try Files.removeTree(root) } }
        try await body(root)
    }

    @discardableResult
    private func shell(_ script: String, in folder: String) throws -> String {
        try Subprocess.run(["sh", "-ec", "cd \(folder); \(script)"])
    }

    private func listing(_ folder: String) throws -> String {
        try shell(
            #"find . -printf '%p %y %m %U %T@ %l\n' | sort; find . -type f -exec cksum {} + | sort; [ one -ef a/two ]; [ shared -ef swap?/shared ]"#,
            in: folder)
    }

    private func send(_ packer: [String], to folder: String) throws {
        try Files.makeDirectory(folder)
        let reader = try PipedProgram(packer, .output, log: "\(folder).out", stallSecondsMax: 600)
        let writer = try PipedProgram(TreeArchive.unpack(in: folder), .input, log: "\(folder).in", stallSecondsMax: 600)
        try reader.read(64 << 20).withUnsafeBytes(writer.write)
        try reader.finish()
        try writer.finish()
    }

    @Test func `the last pass finds every kind of change, and reads no other file`() async throws {
        try await inScratch { root in
            try Files.makeDirectory("\(root)/volume")
            try shell(Self.start + "; yes | head -c 9000000 >large", in: "\(root)/volume")
            let file = OpenFile(open("\(root)/volume/mapped", O_RDWR), "mapped")
            let page = try #require(mmap(nil, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file.descriptor, 0))
            defer { munmap(page, 4096) }
            page.storeBytes(of: 1, as: UInt8.self)
            // A mirror trusts only change times that are not recent.
            try await Task.sleep(for: .seconds(3.2))
            let mirror = try TreeMirror(of: "\(root)/volume", in: "\(root)/mirror")
            try mirror.pass(.live) { _ in }
            try send(TreeArchive.pack("\(root)/mirror/data"), to: "\(root)/far")
            #expect(try listing("\(root)/far") == listing("\(root)/volume"))

            try shell(Self.changes, in: "\(root)/volume")
            // tmpfs has no clean pages.
            let isOnDisk = try shell("stat -f -c %T .", in: root) != "tmpfs\n"
            if isOnDisk { page.storeBytes(of: 2, as: UInt8.self) }
            var bytes = 0
            try mirror.pass(.last) { bytes += $0 }
            #expect(try listing("\(root)/mirror/data") == listing("\(root)/volume"))
            #expect(bytes < 9_000_000)
            try send(try TreeChanges.pack(mirror), to: "\(root)/changes")
            try TreeChanges.apply("\(root)/changes", to: "\(root)/far", trash: "\(root)/trash")
            #expect(try listing("\(root)/far") == listing("\(root)/volume"))
        }
    }

    @Test func `a pass that ends at any point leaves the next one exact`() async throws {
        try await inScratch { root in
            for stop in stride(from: 0, to: 45, by: 3) {
                let volume = "\(root)/\(stop)/volume"
                try Files.makeDirectory(volume)
                try shell(Self.start, in: volume)
                let mirror = try TreeMirror(of: volume, in: "\(root)/\(stop)/mirror")
                for (pass, script) in [(TreeMirror.Pass.live, Self.changes), (.last, "echo again >>one")] {
                    var calls = 0
                    _ = Result {
                        try mirror.pass(pass) { _ in
                            calls += 1
                            if calls > stop { throw Stop() }
                        }
                    }
                    try shell(script, in: volume)
                }
                try mirror.pass(.last) { _ in }
                #expect(try listing("\(root)/\(stop)/mirror/data") == listing(volume), "after \(stop) calls")
            }
        }
    }

    @Test func `a path that tar could not unpack fails the copy`() async throws {
        try await inScratch { root in
            let name = String(repeating: "d", count: 200)
            try shell(
                "mkdir volume; for _ in $(seq 21); do mkdir next; mv volume next/\(name); mv next volume; done",
                in: root)
            let mirror = try TreeMirror(of: "\(root)/volume", in: "\(root)/mirror")
            #expect(throws: TreeMirror.Failure.self) { try mirror.pass(.live) { _ in } }
        }
    }

    @Test(arguments: ["data/../outside/file", "data/link/file"])
    func `a removed path that leads out of the tree is refused`(path: String) async throws {
        try await inScratch { root in
            try shell("mkdir tree changes outside; echo >outside/file; ln -s ../outside tree/link", in: root)
            try Files.write(path + "\0", to: "\(root)/changes/removed")
            #expect(throws: FileError.self) {
                try TreeChanges.apply("\(root)/changes", to: "\(root)/tree", trash: "\(root)/trash")
            }
            #expect(Files.exists("\(root)/outside/file"))
        }
    }
}
