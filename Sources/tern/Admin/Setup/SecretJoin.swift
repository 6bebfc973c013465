// `tern join --secret-file`: the one command for all machines of a new cluster. It finds out whether this machine
// founds the cluster or joins it, and then does what `tern init` or a printed `tern join` does. A repeated command
// completes an interrupted one. It never moves data aside, and never renews the secret.
import API
import Glibc
import KernelNetwork
import Logging
import Machine
import NIOPosix
import NetBalancer
import NetPKI
import NodeSetup
import Operations
import Program
import System

package struct SecretJoin {
    /// A join can fail while other masters join, or while the first one restarts.
    private static let attemptsMax: Int = 5
    private static let pauseBetweenAttempts: Duration = .seconds(3)

    /// This machine as a listed master.
    private struct Place {
        let entry: String
        let name: String
        let address: String
        let port: Int
    }

    private enum Work {
        case found(Place)
        case join(caHash: String, servers: [Backend])
    }

    /// nil: the machine's own.
    package var name: String?
    package var advertiseAddress: String?
    /// Whether masters run a worker too.
    package var mastersRunPods: Bool = false
    /// The flags of every worker, separated by spaces.
    package var workerOptions: String = ""
    /// Only the first master applies them.
    package var names: NameChange = NameChange()
    private let masterFlags: [String]
    private let secret: ClusterSecret
    private let rollCall: MasterRollCall
    private let machine: MachineServices
    private let check: ServiceCheck

    package init(
        _ machine: MachineServices, masters: [Backend], secret: ClusterSecret, masterFlags: [String], seconds: Int,
        check: ServiceCheck
    ) throws {
        rollCall = try MasterRollCall(
            masters, family: FirstMaster.family(masterFlags), secret: secret, seconds: seconds)
        (self.machine, self.secret, self.masterFlags, self.check) = (machine, secret, masterFlags, check)
    }

    private var progress: JoinProgress { JoinProgress(machine.dataDir, token: secret.token) }

    package func run(consent: Consent) async throws -> CommandReport {
        try machine.requireNoDeparture()
        let place: Place? = try await rollCall.awaitAddresses(self.place(among:))
        try requireReadyMachine(place)
        let hasRole: Bool = try machine.settings(secret.role) != nil
        if consent == .dryRun {
            try consent.obtain(
                hasRole
                    ? "This machine is a \(secret.role.rawValue) already, and stays one."
                    : "This machine waits for the masters, and becomes a \(secret.role.rawValue) of their cluster.")
        }
        let lock: OpenFile = try lockMachine()
        defer { withExtendedLifetime(lock) {} }
        var attempt: Int = 1
        while true {
            let work: Work = try await nextWork(place)
            do { return try await perform(work, place) } catch  where attempt < Self.attemptsMax && !hasRole {
                printError("warning: attempt \(attempt) of \(Self.attemptsMax) has failed: \(error)")
                attempt += 1
                try await Task.sleep(for: Self.pauseBetweenAttempts)
            }
        }
    }

    /// Waits until it is clear what this machine must do.
    private func nextWork(_ place: Place?) async throws -> Work {
        if try machine.settings(secret.role) != nil {
            if let place, try progress.stage == .founding { return .found(place) }
            return try await rejoining(place)
        }
        switch (try await decide(place), place) {
        case (.join(let hash, let entries), _): return .join(caHash: hash, servers: try rollCall.servers(entries))
        case (.found, let place?): return .found(place)
        case (let step, _): preconditionFailure("\(step)")
        }
    }

    private func perform(_ work: Work, _ place: Place?) async throws -> CommandReport {
        switch work {
        case .found(let place):
            try await found(place)
            return try machineJoin(place).report(name: place.name, address: place.address)
        case .join(let hash, let servers):
            return try await machineJoin(place, caHash: hash, servers: servers).run(consent: .given)
        }
    }

    private func decide(_ place: Place?) async throws -> Founding.Step {
        guard let place else { return try await rollCall.decide(own: nil) }
        // The keys of this machine's own interrupted founding belong to no cluster yet.
        let hasKeys: Bool = try Files.exists("\(machine.identity())/ca.crt") && progress.stage != .founding
        guard !hasKeys, try machine.settings(.worker) == nil else {
            printLine(
                "This machine has a cluster's keys, so it can only join. If that cluster is gone, erase them: "
                    + "tern remove \(place.name) --local")
            return try await rollCall.decide(own: nil)
        }
        if let server = try await rollCall.occupied(among: try sharedServers(port: place.port)) {
            printLine("A cluster answers at \(server) already, so this machine founds none, and can only join.")
            return try await rollCall.decide(own: nil)
        }
        let own = EmptyMaster(
            entry: place.entry, masters: rollCall.entries, name: place.name, run: SealedIdentity.makeKey())
        let anyAddress: String = place.address.contains(":") ? "::" : "0.0.0.0"
        let host: String = try MachineAddress.isLocal(place.address) ? place.address : anyAddress
        return try await FoundingPost(own: own, secret: secret).show(on: host, port: place.port) {
            try await rollCall.decide(own: own)
        }
    }

    /// The endpoint and the shared address. They still lead to a cluster whose listed masters were all reinstalled.
    private func sharedServers(port: Int) throws -> [Backend] {
        let given: ControlPlaneNames = try names.applied(to: ControlPlaneNames(), port: "\(port)")
        let shared: Backend? = given.sharedAddress.map { Backend(host: $0.description, port: port) }
        return [given.endpoint.flatMap { Backend($0) }, shared].compactMap(\.self)
    }

    private func found(_ place: Place) async throws {
        printLine("All listed masters were empty, so this machine founds the cluster.")
        try progress.record(.founding)
        var master = try FirstMaster(machine, check: check)
        (master.name, master.advertiseAddress, master.names) = (place.name, place.address, names)
        (master.workerOptions, master.masterFlags) = (mastersRunPods ? workerOptions : nil, masterFlags)
        (master.secret, master.listedCount) = (secret, rollCall.entries.count)
        if try await master.run().tree["isReady"] == true { try progress.record(.joined) }
    }

    private func machineJoin(_ place: Place?, caHash: String = "", servers: [Backend] = []) -> MachineJoin {
        var join = MachineJoin(machine, masters: servers, token: secret.token, caHash: caHash, check: check)
        (join.name, join.advertiseAddress, join.identityKey) = (name, advertiseAddress, secret.identityKey)
        guard let place else {
            join.flags = workerOptions.split(separator: " ").map(String.init)
            return join
        }
        (join.advertiseAddress, join.flags) = (place.address, masterFlags)
        join.workerOptions = mastersRunPods ? workerOptions : nil
        return join
    }

    /// The join of a machine that has its role already. The secret may have expired, so the machine's own CA counts.
    private func rejoining(_ place: Place?) async throws -> Work {
        let files = NodeFiles(dataDirectory: "\(machine.dataDir)/worker")
        let authority: String = place == nil ? files.authority : "\(try machine.identity())/ca.crt"
        let hash: String = try NodeJoin.hash(ofAuthority: try SavedText.read(authority))
        let others: [Backend] = try rollCall.servers(rollCall.entries.filter { $0 != place?.entry })
        if try progress.stage == nil, !others.isEmpty {
            let probe = NodeJoin(node: "", address: "", servers: others, token: "", authorityHash: hash, files: files)
            do { _ = try await probe.fetchAuthority(MultiThreadedEventLoopGroup.singleton, .command) } catch {
                throw CommandFailure(
                    "this machine is a \(secret.role.rawValue) already, and no listed master shows its cluster: "
                        + "\(error)")
            }
        }
        let own: [Backend] = place.map { [Backend(host: $0.address, port: $0.port)] } ?? []
        return .join(caHash: hash, servers: others + own)
    }

    /// nil for a worker. Throws unless the list and the secret give this machine the same role.
    private func place(among addresses: [String: IPAddress]) throws -> Place? {
        let advertised: IPAddress? = try advertiseAddress.flatMap { IPAddress(try MachineAddress.resolve($0)) }
        let entry: String? = try ListedMasters.own(addresses, local: try LocalAddresses.all(), advertised: advertised)
        guard secret.role == .master else {
            guard let entry else { return nil }
            throw CommandFailure("this machine is the listed master \(entry), and the workers' secret makes no master")
        }
        guard let entry, let listed = addresses[entry], let port = rollCall.masters[entry]?.port else {
            throw MasterRollCall.NotListed()
        }
        let peer: String? = addresses.values.filter { $0 != listed }.min()?.description
        let isAlias: Bool = listed.isLoopback && listed != advertised
        let address: String =
            isAlias ? try MachineAddress.resolve(advertiseAddress, towards: peer) : listed.description
        guard advertised == nil || advertised?.description == address else {
            throw CommandFailure.usage("--advertise-address differs from this machine's listed address, \(listed)")
        }
        return Place(entry: entry, name: try MachineAddress.name(name), address: address, port: port)
    }

    /// Finds what would fail later, before the other machines rely on this one.
    private func requireReadyMachine(_ place: Place?) throws {
        if place == nil || mastersRunPods { try machineJoin(place).requireValidWorkerFlags() }
        guard let place else { return }
        if mastersRunPods { try WorkerPrerequisites.require() }
        let settings: ServiceFlags = FirstMaster.settings(
            name: place.name, address: place.address, dataDirectory: machine.dataDir, flags: masterFlags)
        _ = try settings.text()
        try check.require(.master, settings.flags)
        let port: String = settings["--secure-port"] ?? "\(NodeJoin.defaultPort)"
        guard rollCall.masters.values.allSatisfy({ "\($0.port)" == port }) else {
            throw CommandFailure.usage("the masters must be listed with the API's port, \(port); --secure-port sets it")
        }
        if try machine.settings(.master) == nil, Files.exists("\(machine.dataDir)/store/state.sqlite") {
            throw try FirstMaster(machine, check: check).dataWithoutSettings()
        }
    }

    private func lockMachine() throws -> OpenFile {
        try Files.makeDirectory(machine.dataDir, mode: 0o700)
        let descriptor: Int32 = open(machine.dataDir, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", machine.dataDir) }
        let folder = OpenFile(descriptor, machine.dataDir)
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure("another 'tern join' runs on this machine")
        }
        return folder
    }
}
