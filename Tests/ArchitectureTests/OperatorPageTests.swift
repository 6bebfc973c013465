// `make test-install WHAT=manual` runs the commands of the operators' pages. A new command needs a step in its plan.
import Foundation
import TestSupport
import Testing

@Suite struct OperatorPageTests {
    @Test func `the plan for installed machines names every command of the operators' pages`() {
        let output = Shell.run("cd '\(root.path)' && python3 -B -m unittest Tests.System.install.manual.test_plan")
        #expect(output.hasSuffix("OK\n"), "\(output)")
    }
}
