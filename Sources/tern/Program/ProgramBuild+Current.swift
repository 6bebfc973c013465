// The commit of this program, which the linker adds: see Sources/CBuild.
import API
import CBuild

extension ProgramBuild {
    /// nil: the program was built without `make`, or from a tree without git.
    static let current = ProgramBuild(stamp: String(cString: tern_build_stamp()))
}
