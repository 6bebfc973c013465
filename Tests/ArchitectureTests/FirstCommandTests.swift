// The scripts that `make up` and `make test` run before anything is built, on machines unlike the developers'.
import Foundation
import TestSupport
import Testing

@Suite struct FirstCommandTests {
    /// Runs commands in a new folder. It has a copy of `scripts`, and `bin` with only the programs that these need.
    private func run(_ commands: String) -> String {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        return Shell.run(
            """
            cd \(folder); cp -r "$tree/scripts" .; mkdir bin .build
            for name in sh awk cut dirname env grep head mktemp rm sed sort tail uname uniq xargs echo; do
              ln -s /usr/bin/$name bin/$name
            done
            \(commands)
            """, environment: ["tree": root.path])
    }

    @Test func `without apt, each missing thing is named, and one that is installed elsewhere is found`() {
        let output = run(
            """
            mkdir include; : >include/here.h; : >other
            printf '%s\\n' '[a: b]' 'one header:here.h header:absent.h' "two file:$PWD/none|file:$PWD/other" \
              '[b]' 'three sh no-such-program' '[c]' 'four unwanted' >scripts/needs.txt
            CPATH=$PWD/include PATH=$PWD/bin sh scripts/packages.sh a
            """)
        #expect(
            output == """
                This machine has no apt-get, so please install what Tern needs yourself. These are missing:
                  absent.h (in Debian, the package one)
                  no-such-program (in Debian, the package three)
                [exit 1]

                """)
    }

    @Test func `every purpose that a script asks for stands in the list`() {
        let output = run(
            """
            cd "$tree"
            grep -rhoE 'sh [^ ]*scripts/packages.sh"? [a-z0-9]+' Makefile Dockerfile scripts packaging Tests/System \
              | sed 's/.* //' | sort -u | while read -r purpose; do
              sh scripts/packages.sh --list "$purpose" >/dev/null && echo "$purpose"
            done
            """)
        #expect(output.contains("compile\n") && !output.contains("needs.txt"), "\(output)")
    }

    @Test func `no make target installs packages by itself`() {
        #expect(
            run(#"cd "$tree"; grep -rn 'apt-get install' Makefile Dockerfile scripts -l"#) == "scripts/packages.sh\n")
    }

    @Test func `a warning fails only a strict build, which compiles its file again`() {
        let output = run(
            """
            touch -d 2001-01-01 A.swift; echo "$(pwd -P)/A.swift:1:2: warning: unused" >log
            env -u TERN_STRICT sh scripts/warnings.sh after log && echo lenient
            env -u TERN_STRICT sh scripts/warnings.sh before; date -r A.swift +%Y
            TERN_STRICT=1 sh scripts/warnings.sh before; [ "$(date -r A.swift +%Y)" = 2001 ] || echo touched
            TERN_STRICT=1 sh scripts/warnings.sh after log 2>/dev/null || echo strict
            """)
        #expect(output == "lenient\n2001\ntouched\nstrict\n")
    }

    @Test func `before a build, another system, sudo and a killed compiler each get their remedy`() {
        let output = run(
            """
            program() { rm -f bin/$1; printf '#!/bin/sh\\n%s\\n' "$2" >bin/$1; chmod +x bin/$1; }
            program id 'echo 0'; SUDO_USER=someone PATH=$PWD/bin sh scripts/preflight.sh
            program swift 'echo Swift version 9.1'; echo 'echo error: failed due to signal 9; exit 1' >scripts/build.sh
            PATH=$PWD/bin:$PATH sh scripts/compile.sh log quick
            program uname 'echo Darwin'; PATH=$PWD/bin sh scripts/preflight.sh
            """)
        for remedy in ["without sudo", "lack of memory", "only on Linux. With Docker alone"] {
            #expect(output.contains(remedy), "\(output)")
        }
    }

    @Test func `proxies and Tern's variables pass sudo`() {
        let output = run(
            """
            printf '#!/bin/sh\\nexec env -i "$@"\\n' >bin/sudo; chmod +x bin/sudo
            PATH=$PWD/bin:$PATH https_proxy='a b' TERN_A=c OTHER=d sh scripts/sudo.sh sh -c 'echo $https_proxy $TERN_A $OTHER'
            """)
        #expect(output == "a b c\n")
    }

    @Test func `the README and the Dockerfile name the Swift that the scripts call tested`() throws {
        let text = { try String(contentsOf: root.appendingPathComponent($0), encoding: .utf8) }
        let version = try #require(try text("scripts/compiler.sh").firstMatch(of: /\ntested=([0-9.]+)/)).output.1
        #expect(try text("README.md").contains("tested with Swift \(version)"))
        #expect(try text("Dockerfile").contains("ARG SWIFT=\(version)\n"))
        let line = run(
            """
            printf '#!/bin/sh\\necho Swift version 9.1\\n' >bin/swift; chmod +x bin/swift
            PATH=$PWD/bin sh scripts/compiler.sh
            """)
        #expect(line == "This is Swift 9.1, which Tern is not tested with; it is tested with \(version).\n")
    }
}
