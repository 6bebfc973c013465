// The commit of this program, which the linker adds: see Sources/CBuild.
import API
import CBuild

extension ProgramBuild {
    /// The build of this program; nil if it was built without `make`, or from a tree without git.
    static let current = ProgramBuild(stamp: String(cString: tern_build_stamp()))

    enum Kind: String { case quick, release }

    #if DEBUG
        static let kind: Kind = .quick
    #else
        static let kind: Kind = .release
    #endif
}
