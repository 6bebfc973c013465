// `make test-install WHAT=manual` runs the commands of the operators' pages. A new command needs a step in its plan.
import Foundation
import TestSupport
import Testing

@Suite struct OperatorPageTests {
    @Test func `the plan for installed machines names every command of the operators' pages`() {
        let output = Shell.run(
            "python3 -B -m unittest discover -s '\(root.path)/Tests/System/install/manual' -p test_plan.py")
        #expect(output.hasSuffix("OK\n"), "\(output)")
    }
}
