// `tern kubeconfig`: prints an administrator's kubeconfig for a cluster whose identity directory is on this machine.
import Access
import Admin
import ArgumentParser
import Machine
import Program

struct KubeconfigCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubeconfig",
        abstract: "Print an administrator's kubeconfig, from the cluster's identity directory.",
        discussion: """
            The kubeconfig has the rights of its group: 'kubectl delete clusterrolebinding \(Administrators.group)' \
            revokes them for every kubeconfig of the default group. Another --group needs a binding of its own. \
            Nothing limits the group system:masters, which is for emergencies. The kubeconfig leads to --server, \
            else to the cluster's endpoint, else to this master.
            """)
    @Option(help: "The administrator's name.")
    var user = Administrator.name
    @Option(help: "The administrator's group.")
    var group = Administrators.group
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func report() async throws -> CommandReport {
        try await cluster.target(changes: true).kubeconfig(user: user, group: group)
    }
}
