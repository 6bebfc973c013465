// `tern kubeconfig`: prints a kubeconfig for a cluster whose identity directory is on this machine.
import Access
import Admin
import ArgumentParser
import Machine
import Operations
import Program

struct KubeconfigCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "kubeconfig",
        abstract: "Print a kubeconfig for an administrator, a group or one namespace.",
        discussion: """
            Without options, the kubeconfig has the group \(Administrators.group), which may do everything until you \
            delete the ClusterRoleBinding of that name. Another --group needs a binding of its own. Nothing limits the \
            group system:masters, which is for emergencies. The kubeconfig leads to --server, else to the cluster's \
            endpoint, else to this master.
            """)
    @Option(help: "The user's name. It needs --namespace or --group. [default: \(Administrator.name)]")
    var user: String?
    @Option(help: "The user's group. The user gets the rights that RBAC binds to it.")
    var group: String?
    @Option(help: "Give the user the role edit in this namespace, and enforce Pod Security there.")
    var namespace: String?
    @Option(help: "How long the kubeconfig works: 8h, 90d. [default: 365d, with --namespace 30d]")
    var ttl: TimeLength?
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func validate() throws {
        if user != nil, group == nil, namespace == nil {
            throw ValidationError(
                "--user needs rights: --namespace NAME for one namespace, or --group \(Administrators.group) for all")
        }
        if namespace != nil, user == nil || group != nil {
            throw ValidationError("--namespace needs --user, and takes no --group")
        }
        if user == "" || group == "" { throw ValidationError("--user and --group must not be empty") }
        if let ttl, !(1000...3650 * 86_400_000).contains(ttl.milliseconds) {
            throw ValidationError("--ttl is a time from 1s to 3650d")
        }
    }

    func report() async throws -> CommandReport {
        let seconds: Int64 = ttl.map { $0.milliseconds / 1000 } ?? (namespace == nil ? 365 : 30) * 86_400
        if let namespace, let user {
            let access: NamespaceAccess = try NamespaceAccess(person: user, namespace: namespace)
            return try await cluster.target(changes: true).kubeconfig(for: access, seconds: seconds)
        }
        return try await cluster.target(changes: true).kubeconfig(
            user: user ?? Administrator.name, group: group ?? Administrators.group, seconds: seconds)
    }
}
