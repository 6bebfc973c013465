// The scripts that stamp and package a build, each in a folder of its own. None needs root.
import API
import TestSupport
import Testing

@Suite struct ReleaseTests {
    private static let checkout = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }
    private static let scripts = "scripts"

    /// Runs shell commands in an empty folder, with the path of the checkout in `$tree`.
    private func run(_ commands: String) -> String {
        let folder = Shell.temporaryDirectory()
        defer { _ = Shell.run("rm -rf \(folder)") }
        return Shell.run("set -e; cd \(folder); \(commands)", environment: ["tree": Self.checkout])
    }

    @Test(.enabled(if: Shell.has("git"), "needs git"))
    func `the stamp tells a clean, a changed, an archived and an unknown tree apart`() throws {
        let stamp = "\(Self.scripts)/stamp.sh"
        let output = run(
            """
            mkdir -p \(Self.scripts); echo '\(stamp) export-subst' > .gitattributes
            sed 's/^archived=.*/archived='\\''$Format:%H %ct$'\\''/' "$tree/\(stamp)" > \(stamp)
            git init -q; git add .
            GIT_COMMITTER_DATE='1700000000 +0100' git -c user.name=a -c user.email=a@b -c commit.gpgsign=no commit -qm a
            git rev-parse HEAD; sh \(stamp); touch new; sh \(stamp)
            mkdir archive copy; git archive HEAD | tar -xC archive; sh archive/\(stamp)
            cp -r scripts copy; sh copy/\(stamp)
            """)
        let lines = output.split(separator: "\n").map(String.init)
        let commit = try #require(lines.first)
        #expect(Array(lines.dropFirst()) == ["clean", "dirty", "archive"].map { "\(commit) 1700000000 \($0)" })
    }

    @Test(.enabled(if: Shell.has("dpkg"), "needs dpkg"))
    func `dpkg sorts packages by release, then by the time of the commit`() throws {
        let builds = try ["ffff 1700000000 clean", "ffff 1700000000 dirty", "0000 1700000001 clean"].map {
            "1.36.0+tern.2" + (try #require(ProgramBuild(stamp: $0))).packageSuffix
        }
        let versions = ["1.36.0+tern.1", "1.36.0+tern.2"] + builds + ["1.36.0+tern.3"]
        for (older, newer) in zip(versions, versions.dropFirst()) {
            #expect(Shell.run("dpkg --compare-versions \(older) lt \(newer)") == "", "\(older) < \(newer)")
        }
    }

    @Test(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"))
    func `the commit follows the version, which scripts still find in its place`() {
        #expect(Shell.run("\(TernProgram.command) --version") == "\(ProgramBuild.version)\n")
        let line = Shell.run("\(TernProgram.command) version")
        #expect(
            line.wholeMatch(of: #/tern v\S+( \(commit [0-9a-f]{12}(\.dirty)?, \S+Z\))? \[\w+ build\]\n/#) != nil,
            "\(line)")
        let package = Shell.run("\(TernProgram.command) version --package")
        #expect(package.hasPrefix(ProgramBuild.version.dropFirst()))
        #expect(line.contains("commit") == package.contains(#/\+\d{14}\./#))
    }

    @Test func `every relative link in the installed documents leads to a file`() {
        let dead = run(
            #"""
            sh "$tree/packaging/documents.sh" .; test -e docs/operate/backup.md || echo "no manual"
            find . -name internals -o -name decisions -o -name CONTRIBUTING.md
            grep -rHoE '\]\([^):# ]+[#)]' . | sed -E 's|[^/]*:\]\(||; s|.$||' | while read -r path; do
              test -e "$path" || echo "$path"
            done
            """#)
        #expect(dead == "")
    }

    @Test(.enabled(if: Shell.has("strip") && Shell.has("clang"), "needs strip and clang"))
    func `a packaged program has symbols and no debug information`() {
        let found = run(
            """
            echo 'int named(void) { return 0; } int main(void) { return named(); }' | clang -g -xc - -o program
            unset STRIP; program=./program; . "$tree/packaging/package.sh"; $STRIP program
            grep -aoE 'named|[.]debug_info' program
            """)
        #expect(found == "named\n")
    }

    @Test func `the targets that compile install the headers first`() {
        for target in ["build", "deb", "tarball"] {
            #expect(run("make -n -C \"$tree\" \(target)").contains("packages.sh compile"), "\(target)")
        }
    }

    @Test(
        .enabled(
            if: Shell.run("uname -m; getconf GNU_LIBC_VERSION") == "x86_64\nglibc 2.36\n", "needs Debian 12 on x86-64"))
    func `the program needs no library that is newer than those of RHEL 9`() {
        let versions = run("objdump -p \(TernProgram.command) | grep -o 'GLIBC.*'")
        #expect(
            versions.contains("GLIBC_2.34") && !versions.contains(/GLIBC_2\.3[5-9]|GLIBCXX_3\.4\.3\d/), "\(versions)")
    }
}
