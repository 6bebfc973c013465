// The abilities of this process, found by trying. User 0 proves nothing: root in an ordinary container may not mount.

package enum Abilities {
    private static let checkout = #filePath.split(separator: "/").dropLast(4).reduce("") { "\($0)/\($1)" }

    /// Whether namespaces, mounts and cgroups can be made.
    package static let canMakeHosts = Shell.run("sh \"$tree/scripts/namespaces.sh\"", environment: ["tree": checkout])
        .isEmpty
}
