// `tern join`: makes this machine a worker or a further master of a cluster.
import Admin
import ArgumentParser
import Daemons
import Machine
import NetBalancer
import NodeSetup
import Operations
import Program

struct JoinCommand: ReportingCommand, DestroyingCommand, PassesFlags {
    static let configuration = CommandConfiguration(
        commandName: "join", abstract: "Make this machine a worker or a master of a cluster.",
        discussion: """
            'tern init' and 'tern token create --join' on a master print the whole command. Flags of 'tern worker' or \
            'tern master' may follow after '--'. Other users of this machine can see a secret among the arguments: \
            --token-file and --identity-key-file read it from a file, or from standard input.

            With --secret-file, the same command on all machines makes a new cluster. They may start in any order, and \
            wait for each other. The listed machines need the masters' secret, and all others the workers' secret. The \
            flags after '--' are then those of the masters, and --worker-options those of all workers.
            """)
    @Argument(help: "The masters: host:port,host:port,...") var servers: String
    @Option(help: "The bootstrap token.") var token: String?
    @Option(help: "A file with the token; -: standard input.") var tokenFile: String?
    @Option(
        name: [.customLong("ca-hash"), .customLong("ca-cert-hash")],
        help: "The hash of the cluster's certificate authority: sha256:...")
    var caHash: String?
    @Option(
        help: """
            Join as a master. The value is the key that decrypts the cluster's certificate authorities and keys; 'tern \
            init' prints it in the join command for masters.
            """) var identityKey: String?
    @Option(help: "A file with the identity key. If it is also the token's file, the key follows the token.")
    var identityKeyFile: String?
    @Option(help: "A file with a secret of 'tern token secret', in place of token, hash and key; -: standard input.")
    var secretFile: String?
    @Option(help: "With --secret-file: how long to wait for the masters. [default: 30m]") var timeout: TimeLength?
    @Option(help: "This machine's name in the cluster. [default: the machine's]") var name: String?
    @Option(help: "The address by which the other machines reach this one. [default: the machine's]")
    var advertiseAddress: String?
    @Flag(
        help: """
            Rejoin a master that lost its data or its cluster, or replace an unreachable master of the same name. Data \
            on this machine is moved aside.
            """)
    var replace = false
    @Flag(help: "For a master: also run a worker on this machine, for pods that tolerate the masters' taint.")
    var worker = false
    @Option(parsing: .unconditional, help: "With --worker or --secret-file: flags of 'tern worker', space-separated.")
    var workerOptions = ""
    @OptionGroup(title: "Names of a cluster that --secret-file makes") var names: ControlPlaneArguments
    @OptionGroup var machine: MachineOptions
    @OptionGroup var consent: ConsentOptions
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @Argument(parsing: .postTerminator, help: "Flags of 'tern worker' or 'tern master'.") var flags: [String] = []

    static let passedFlags: String = "tern worker' or 'tern master"
    private static let timeoutSecondsDefault: Int = 30 * 60

    /// Only a master's join command has an identity key, which decrypts the cluster's CAs and keys.
    private var isMaster: Bool { identityKey != nil || identityKeyFile != nil }

    func validate() throws {
        _ = try backends()
        guard secretFile == nil else {
            guard token == nil, tokenFile == nil, caHash == nil, !isMaster, !replace else {
                throw ValidationError("--secret-file takes no token, hash or identity key, and no --replace")
            }
            guard (timeout?.seconds ?? 1) > 0 else { throw ValidationError("--timeout is a time such as 90s or 1h") }
            return
        }
        guard timeout == nil, !names.change.isAnySet else {
            throw ValidationError("--timeout, --control-plane-endpoint, --api-address and --tls-san need --secret-file")
        }
        guard token != nil || tokenFile != nil else {
            throw ValidationError("--token, --token-file or --secret-file is missing")
        }
        guard caHash?.wholeMatch(of: #/sha256:[0-9a-f]{64}/#) != nil else {
            throw ValidationError("--ca-hash is sha256: and 64 hexadecimal digits")
        }
        try Self.validateFormats(token: token, identityKey: identityKey)
        guard !replace || isMaster else { throw ValidationError("--replace is for masters") }
        guard !worker || isMaster else { throw ValidationError("--worker is for masters") }
        guard worker || workerOptions.isEmpty else { throw ValidationError("--worker-options needs --worker") }
    }

    private static func validateFormats(token: String?, identityKey: String?) throws {
        if let token, !NodeJoin.isToken(token) {
            throw ValidationError("a token has the form abcdef.0123456789abcdef")
        }
        if let identityKey, identityKey.wholeMatch(of: #/[0-9a-f]{64}/#) == nil {
            throw ValidationError("an identity key has 64 hexadecimal digits")
        }
    }

    /// The token and, for a master, the identity key.
    private func secrets() throws -> (token: String, key: String?) {
        let secrets = try JoinSecrets(
            token: token, tokenFile: tokenFile, identityKey: identityKey, identityKeyFile: identityKeyFile,
            read: SecretFile.words)
        try Self.validateFormats(token: secrets.token, identityKey: secrets.identityKey)
        return (secrets.token ?? "", secrets.identityKey)
    }

    /// The masters in `servers`, each as host and port.
    func backends() throws -> [Backend] {
        guard let parsed = NodeJoin.servers(servers) else {
            throw ValidationError("the masters are malformed: '\(servers)' is not like 10.0.0.1:6443,10.0.0.2:6443")
        }
        return parsed
    }

    func report() async throws -> CommandReport {
        try requireRoot("to set up this machine")
        if let secretFile { return try await joinWithSecret(in: secretFile) }
        let secrets = try secrets()
        var join = MachineJoin(
            machine.services, masters: try backends(), token: secrets.token, caHash: caHash ?? "",
            check: .flagsOfServices)
        (join.name, join.advertiseAddress, join.identityKey, join.flags) = (name, advertiseAddress, secrets.key, flags)
        (join.replacesExisting, join.workerOptions) = (replace, worker ? workerOptions : nil)
        return try await join.run(consent: consent.value)
    }

    private func joinWithSecret(in file: String) async throws -> CommandReport {
        var join = try SecretJoin(
            machine.services, masters: try backends(), secret: try SecretFile.clusterSecret(file), masterFlags: flags,
            seconds: timeout?.seconds ?? Self.timeoutSecondsDefault, check: .flagsOfServices)
        (join.name, join.advertiseAddress, join.names) = (name, advertiseAddress, names.change)
        (join.mastersRunPods, join.workerOptions) = (worker, workerOptions)
        return try await join.run(consent: consent.value)
    }
}
