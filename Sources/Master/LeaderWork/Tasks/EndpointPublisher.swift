// Keeps the endpoints of the Service `kubernetes` at the masters that serve. The leader probes each API port, and
// `ServingMasters` decides. Workers get their list of masters from the settings instead, which has those that are down.
import API
import Access
import Health
import KVReplica
import Logging
import MasterSetup
import NIOCore
import Operations
import Polling
import Raft

package struct EndpointPublisher: Sendable {
    private static let period: Duration = .seconds(2)
    private static let timeout: TimeAmount = .seconds(3)
    /// An unchanged list is compared with the stored objects once in so many rounds, in case a user has edited them.
    /// While every master is listed, ready and linked, the rounds between do nothing.
    private static let roundsPerRepair: Int = 5
    /// A master with a stuck controller still answers requests.
    private static let probeTarget: String = "/readyz?exclude=loops"
    /// The time that proxies get to see a shorter list.
    private static let farewell: Duration = .seconds(1)

    let bootstrap: Bootstrap
    package let client: any ObjectClient
    /// The Service's address. Only masters of its IP family are listed.
    package let serviceAddress: String
    let replica: Replica
    package let surveyor: MasterSurveyor
    package let logger: Logger

    package init(
        bootstrap: Bootstrap, client: any ObjectClient, serviceAddress: String, replica: Replica,
        surveyor: MasterSurveyor,
        logger: Logger
    ) {
        self.bootstrap = bootstrap
        self.client = client
        self.serviceAddress = serviceAddress
        self.replica = replica
        self.surveyor = surveyor
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    func run() async {
        var masters: ServingMasters?
        var published: [String]?
        var (rounds, isShutOut): (Int, Bool) = (0, false)
        var ready: [String] = []
        while !Task.isCancelled {
            do throws(StatusError) {
                var current: ServingMasters = if let masters { masters } else { try await storedMasters() }
                let (before, candidates): ([String], [ReplicaMember]) = (current.addresses, self.candidates)
                var probes: [String: ServingMasters.Probe] = await probe(candidates)
                if isShutOut || (rounds > 0 && rounds % Self.roundsPerRepair == 0) {
                    isShutOut = await isUnreachedByOthers()
                }
                if isShutOut, let own = candidates.first(where: { $0.id == replica.configuration.id }) {
                    probes[own.host] = .unready
                }
                // A master that has taken itself off the list returns only after a later probe, since this one may be
                // older than its stop.
                let stored: [String] = try await storedMasters().addresses
                for address in current.addresses where !stored.contains(address) { probes[address]? = .gone }
                if stored != published { published = nil }
                current.record(probes)
                ready = probes.filter { $0.value == .ready }.keys.sorted()
                guard !Task.isCancelled else { return }
                masters = current
                if current.addresses != published || rounds % Self.roundsPerRepair == 0 {
                    published = nil
                    try await bootstrap.publish(masters: current.addresses)
                    published = current.addresses
                }
                if current.addresses != before { log(current.addresses, among: candidates) }
            } catch {
                if !Task.isCancelled { logger.warning("failed to update the endpoints of the API: \(error)") }
            }
            repeat {
                rounds += 1
                do { try await Beat.sleep(atMost: Self.period) } catch { return }
            } while rounds % Self.roundsPerRepair != 0 && published == ready && areAllLinked(ready)
        }
    }

    /// Takes this master, which is about to stop, off the list, and waits for the proxies to follow. The others are
    /// probed, since one that has just restarted may not be listed again yet.
    package func leave() async {
        let others: [ReplicaMember] = candidates.filter { $0.id != replica.configuration.id }
        guard others.count < candidates.count else { return }
        let ready: [String] = await probe(others, timeout: .milliseconds(500)).filter { $0.value == .ready }.map(\.key)
        guard !ready.isEmpty else { return }
        // The write may wait for an election, which must not hold up the stop.
        let write: Task<Void, Never> = Task {
            do throws(StatusError) { try await bootstrap.publish(masters: ready.sorted()) } catch {
                logger.warning("this master stops as an endpoint of the Service kubernetes: \(error)")
            }
        }
        defer { write.cancel() }
        do { try await Task.sleep(for: Self.farewell) } catch { return }
    }

    /// Whether these are the addresses of all candidates, and the store has a link to each.
    private func areAllLinked(_ addresses: [String]) -> Bool {
        let members: [ReplicaMember] = candidates
        return members.map(\.host).sorted() == addresses
            && members.allSatisfy { replica.metrics.peer($0.id)?.isLinked != false }
    }

    private func storedMasters() async throws(StatusError) -> ServingMasters {
        do throws(StatusError) {
            let endpoints: JSON = try await client.get(.endpoints, namespace: "default", name: "kubernetes")
            let addresses: [JSON] = (endpoints["subsets"]?.elements ?? []).flatMap { $0["addresses"]?.elements ?? [] }
            return ServingMasters(listed: addresses.compactMap { $0["ip"]?.string })
        } catch {
            guard error.isNotFound else { throw error }
            return ServingMasters(listed: [])
        }
    }

    /// Endpoints may not name loopback, where only a trial runs its masters.
    private var candidates: [ReplicaMember] {
        let family: IPFamily = IPAddress(serviceAddress)?.family ?? .v4
        return surveyor.peers.members.filter { member in
            guard member.role == .voter, let address = IPAddress(member.host) else { return false }
            return !address.isLoopback && address.family == family
        }
    }

    private func probe(
        _ members: [ReplicaMember], timeout: TimeAmount = EndpointPublisher.timeout
    ) async -> [String: ServingMasters.Probe] {
        await withTaskGroup(of: (String, ServingMasters.Probe).self) { group in
            for member in members { group.addTask { (member.host, await probe(member, timeout)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// A refusal of this caller, such as 403 or 429, also shows that the master serves.
    private func probe(_ member: ReplicaMember, _ timeout: TimeAmount) async -> ServingMasters.Probe {
        if let code = await surveyor.peers.statusCode(of: member, Self.probeTarget, timeout: timeout) {
            if code < 500 { return .ready }
            return await surveyor.peers.statusCode(of: member, "/readyz/shutdown", timeout: timeout) == 500
                ? .gone : .unready
        }
        return replica.metrics.peer(member.id)?.isLinked == false ? .gone : .unready
    }

    /// Whether no other master that answers reaches this one's API. The leader's probe of itself passes no firewall.
    private func isUnreachedByOthers() async -> Bool {
        let reports: [MasterVitals] = await surveyor.answers(age: Self.period).values.map(\.vitals)
        return !reports.isEmpty && reports.allSatisfy { $0.unreached.contains(replica.configuration.name) }
    }

    private func log(_ addresses: [String], among members: [ReplicaMember]) {
        let names: [String] = members.filter { addresses.contains($0.host) }.map(\.name).sorted()
        logger.notice(
            "the Service kubernetes has new endpoints", metadata: ["masters": "\(names.joined(separator: ","))"])
    }
}
