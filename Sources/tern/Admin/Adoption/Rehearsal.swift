// Tries a converted copy of the cluster: compares each object with what kube-apiserver serves, and lets a master run on
// the copy, under the restrictions of its unit. That master has a network of its own, so it reaches no node, pod or
// webhook. What it leaves must convert back.
import API
import APIClient
import Adoption
import Glibc
import Identity
import KVCore
import KVEtcd
import KVReplica
import Machine
import Objects
import Operations
import Program
import System

struct Rehearsal {
    private static let pageSize: Int = 500
    /// The master ends after this time even if the command was killed.
    private static let lifetimeSeconds: Int = 600
    let site: AdoptionSite
    let record: AdoptionRecord
    let copy: SnapshotContents

    func run(beside client: PlaneClient, seconds: Int) async throws {
        let ring: KeyRing? = try KubeadmPKI.keys(record.encryptionFile).ring
        try await compare(try StoredObjects(copy.records, ring), client)
        var trial: SnapshotContents = copy
        // Unreachable webhooks would refuse the controllers' writes, and so hide them.
        for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
            let prefix: String = StoreKey.prefix(GroupVersionResource("admissionregistration.k8s.io", "v1", plural))
            copy.records.forEach(.prefix(Key(prefix))) { trial.records.remove($0.key) != nil }
        }
        let directory: String = "\(site.scratch)/rehearsal"
        try site.kubeadm.pki.copyIdentity(to: "\(directory)/pki", encryptionFile: record.encryptionFile)
        try trial.writeMasterStore(record.own, to: "\(directory)/store")
        try await runMaster(in: directory, seconds: seconds)
        let after: OrderedTree = try StoppedStore("\(directory)/store").begin(after: 0).records
        let changes: [String] = try ObjectDifference.changes(
            from: try StoredObjects(trial.records, ring), to: try StoredObjects(after, ring))
        printLine("In its first \(seconds) s on a copy, a master would:" + changes.map { "\n  \($0)" }.joined())
        let count: Int = try site.wayBack(record).exported(after).count
        printLine("Afterwards, \(count) objects could be given back.")
    }

    private func compare(_ objects: StoredObjects, _ client: PlaneClient) async throws {
        var byResource: [GroupVersionResource: [KeyValue]] = [:]
        var refusals: [String] = []
        objects.forEach { stored in
            // The import's own additions are newer than the snapshot.
            guard stored.modRevision <= copy.revision else { return }
            do { byResource[try objects.entry(stored).resource, default: []].append(stored) } catch {
                refusals.append("\(String(decoding: stored.key.bytes, as: UTF8.self)): \(error)")
            }
        }
        var count: Int = 0
        for (resource, records) in byResource.sorted(by: { $0.key.description < $1.key.description }) {
            guard let served = try await list(resource, client) else {
                printLine(
                    "note: kube-apiserver does not serve \(resource), so \(records.count) objects are not compared")
                continue
            }
            for entry in try records.map(objects.entry) {
                let paths: [String] = ObjectDifference.paths(served[entry.title], entry.served)
                if !paths.isEmpty {
                    refusals.append("Tern would serve \(entry.title) with another \(paths.joined(separator: ", "))")
                }
            }
            count += records.count
        }
        try Refusal.require(none: refusals)
        printLine("Compared \(count) objects with those that kube-apiserver serves: all are equal.")
    }

    /// kube-apiserver's objects at the revision of the copy, by title; nil if it does not serve the resource.
    private func list(_ resource: GroupVersionResource, _ client: PlaneClient) async throws -> [String: JSON]? {
        var objects: [String: JSON] = [:]
        // With a limit, a resourceVersion means exactly that revision.
        var options: ListOptions = ListOptions(resourceVersion: "\(copy.revision)", limit: Self.pageSize)
        repeat {
            let page: ObjectList
            do throws(StatusError) { page = try await client.api.list(resource, namespace: nil, options) } catch {
                guard error.isNotFound else { throw CommandFailure("\(resource) cannot be listed: \(error.message)") }
                return nil
            }
            for object in page.items { objects[StoredObjects.title(resource, object)] = object }
            options = ListOptions(limit: Self.pageSize, continueToken: page.continueToken)
        } while !options.continueToken.isEmpty
        return objects
    }

    private func runMaster(in directory: String, seconds: Int) async throws {
        let log: String = "\(directory)/log"
        let flags: [String] = AdoptionSite.masterFlags(record, directory: directory, members: [record.own.entry])
        // The copy's requests do not belong into the audit log.
        let quiet: [String] =
            flags.contains { $0.hasPrefix("--audit-log-path=") } ? ["--audit-log-path=\(directory)/audit"] : []
        let unit: String = "tern-rehearsal"
        let properties: [String] =
            UnitSandbox.properties(try Subprocess.run(["systemctl", "cat", MachineServices.unit(.master)]))
            + ["PrivateNetwork=yes", "RuntimeMaxSec=\(Self.lifetimeSeconds + seconds)"]
        // The shell opens the log within the restrictions, so a data directory that the unit cannot write shows too.
        let command: [String] =
            ["/bin/sh", "-c", "exec \"$@\" >>\"$0\" 2>&1", log, executablePath(), "master"] + flags + quiet
            + (flags.contains("--bind-address=::") ? [] : ["--bind-address=0.0.0.0"])
        func isRunning() throws -> Bool { try Subprocess.attempt(["systemctl", "is-active", unit]).status == 0 }
        if try isRunning() { try Subprocess.run(["systemctl", "stop", unit]) }
        try Files.write("the unit's own messages: journalctl -u \(unit)\n", to: log)
        try Subprocess.run(
            ["systemd-run", "--quiet", "--collect", "--unit=\(unit)"] + properties.map { "--property=\($0)" } + ["--"]
                + command.map { $0.replacing("$", with: "$$") })
        var end: Int?
        while monotonicMilliseconds() < end ?? .max {
            try await Task.sleep(for: .milliseconds(200))
            let (isAlive, text): (Bool, String) = (try isRunning(), try Files.text(log))
            guard isAlive else {
                throw Refusal(
                    ["a master does not run with these settings under the restrictions of its unit:"]
                        + text.split(separator: "\n").suffix(10).map(String.init))
            }
            if end == nil, text.contains("active on this master") { end = monotonicMilliseconds() + seconds * 1000 }
        }
        try Subprocess.run(["systemctl", "stop", unit])
    }
}

extension SnapshotContents {
    /// Writes the store of a new cluster whose only master is `machine`.
    func writeMasterStore(_ machine: ControlMachine, to directory: String) throws {
        guard let me = InitialMember.parse(machine.entry)?.first else {
            throw CommandFailure("no member: \(machine.entry)")
        }
        let member: Member = Member(id: me.id(token: "tern"), name: me.name, host: me.host, port: me.port)
        try begin(after: AdoptionSite.revisionBump).write(
            to: directory, members: [member], me: member.id, cluster: UInt64.random(in: 1 ... .max))
    }
}
