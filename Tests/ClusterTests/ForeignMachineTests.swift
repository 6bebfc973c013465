// `tern up` and `make up` on machines that differ from the one of the tests. A mount namespace makes each difference.
import API
import APIClient
import Logging
import NodeSetup
import System
import TestSupport
import Testing

@Suite(
    .enabled(if: Abilities.canMakeHosts && TernProgram.path != nil, "needs root, and the program beside the tests"),
    .timeLimit(.minutes(10)))
struct ForeignMachineTests {
    private static let checkout = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

    /// Mounts an overlay at `folder`, with its layers in `layers`.
    private func mountOverlay(at folder: String, layers: String) throws {
        let options = "lowerdir=\(layers)/lower,upperdir=\(layers)/upper,workdir=\(layers)/work"
        // The temporary folder may itself be on overlayfs.
        let script = "mount -t tmpfs tmpfs \(layers) && cd \(layers) && mkdir lower upper work"
        try #require(Shell.run("\(script) && mount -t overlay -o \(options) overlay \(folder)") == "")
    }

    @Test(arguments: [
        ("true", ""),
        ("mount -t tmpfs tmpfs /sys/fs/cgroup", "root may not make cgroups here"),
        ("mount -t tmpfs -o ro tmpfs .tern", "the cluster's directory takes no files"),
        ("mount -t tmpfs -o noexec tmpfs .tern", "cannot hold containers"),
        ("mount --bind /bin/false $(command -v ip)", "a bridge with a veth pair cannot be made"),
        ("mount --bind /bin/false $(command -v pivot_root)", "a host's file systems cannot be mounted")
    ])
    func `the trial before the build names the step that fails, and leaves nothing`(change: String, obstacle: String) {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let trial = "\(change) && sh \(Self.checkout)/scripts/namespaces.sh \(folder)"
        let output = Shell.run("cd \(folder); mkdir .tern; PATH=$PATH:/usr/sbin:/sbin unshare --mount sh -c '\(trial)'")
        #expect(
            obstacle.isEmpty ? output.isEmpty : output.contains(obstacle) && output.hasSuffix("[exit 1]\n"), "\(output)"
        )
        #expect(Files.names(in: "\(folder)/.tern") == [])
    }

    @Test func `without a program of the workers, tern up names its package and starts the masters on loopback`()
        async throws
    {
        let hiding =
            #"for f in {/usr,}{/local,}/{s,}bin/runc; do [ ! -x $f ] || mount --bind /dev/null $f; done; exec "$@""#
        let user = FirstClusterTests.Newcomer(prefix: "PATH=/usr/bin:/bin unshare --mount bash -c '\(hiding)' bash")
        try await user.withCluster("--masters 1") { output, _ in
            #expect(output.contains("by Debian's names: runc. The masters run on loopback."), "\(output)")
        }
    }

    @Test func `a pod starts in a folder on overlayfs`() async throws {
        let (user, layers) = (FirstClusterTests.Newcomer(), Shell.temporaryDirectory())
        defer { _ = Shell.run("umount -l \(user.folder) \(layers); rm -rf \(user.folder) \(layers)") }
        try mountOverlay(at: user.folder, layers: layers)
        try await user.withCluster("--masters 1 --workers 1") { output, client in
            #expect(output.contains("cannot carry overlay mounts"), "\(output)")
            try await user.runPod(client)
        }
    }

    @Test func `a worker changes to copies only where the overlay mount is refused, and then keeps them`() throws {
        let (folder, layers) = (Shell.temporaryDirectory(), Shell.temporaryDirectory())
        defer { _ = Shell.run("umount -l \(folder) \(layers); rm -rf \(folder) \(layers)") }
        try mountOverlay(at: folder, layers: layers)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        #expect(Snapshotter.choose(in: "\(layers)/worker", logger) == .overlayfs)
        #expect(Files.names(in: "\(layers)/worker/containerd/root") == [])
        // The trial cannot be made, as on a full disk.
        try Files.write("", to: "\(layers)/worker/containerd/root" + "/tern-trial")
        #expect(Snapshotter.choose(in: "\(layers)/worker", logger) == .overlayfs)
        #expect(Snapshotter.choose(in: "\(folder)/worker", logger) == .native)
        try #require(Shell.run("cp -r \(folder)/worker \(layers)/moved") == "")
        #expect(Snapshotter.choose(in: "\(layers)/moved", logger) == .native)
    }

    @Test func `a command calls sudo only for the user who has started the cluster with it`() {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let setUp = """
            cd \(folder); chmod 755 .; install -m 755 \(TernProgram.command) tern; mkdir .tern
            printf '#!/bin/sh\\necho sudo "$@"\\n' >sudo; chmod 755 sudo
            """
        #expect(Shell.run(setUp) == "")
        let kill =
            "cd \(folder); setpriv --reuid 65534 --regid 65534 --clear-groups env -i PATH=\(folder) ./tern kill m1"
        #expect(Shell.run(kill).contains("run this with sudo"))
        #expect(Shell.run("chown 65534 \(folder)/.tern; \(kill)") == "sudo env PATH=\(folder) \(folder)/tern kill m1\n")
    }
}
