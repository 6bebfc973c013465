// The commit of this program, which the linker adds: see Sources/CBuild.
import API
import CBuild

extension ProgramBuild {
    /// The build of this program; nil if it was built without `make`, or from a tree without git.
    package static let current = ProgramBuild(stamp: String(cString: tern_linked_build_stamp()))

    package enum Kind: String { case quick, release }

    #if DEBUG
        package static let kind: Kind = .quick
    #else
        package static let kind: Kind = .release
    #endif
}
