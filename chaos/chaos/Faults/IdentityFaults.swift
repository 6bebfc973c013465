// Faults of time and identity: a wall clock that is wrong, a certificate that has expired, a master that is removed
// from the cluster and comes back as a new one.
import API
import ChaosCore
import Glibc
import NetPKI
import System

/// Sets the wall clock of a master forward by an hour while it runs. Hosts share the kernel's clock, so each master
/// runs with libfaketime, which asks a file of the host for the difference.
struct ClockStep: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws { try await set("+3600") }
    func heal() async throws { try await set("+0") }

    private func set(_ difference: String) async throws {
        try await site.each { try await site.cluster.shell(on: $0, "echo '\(difference)' > /etc/faketimerc") }
    }
}

/// Restarts a worker with a certificate that has expired; healing gives it a new one, as an administrator would.
struct ExpiredCertificate: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    private func folder(_ host: String) -> String { "\(site.cluster.folder)/.tern/\(host)/pki" }

    func strike() async throws {
        let pki = "\(site.cluster.folder)/.tern/pki"
        let authority = try CertificateAuthority(
            certificatePEM: try PrivateFile.read("\(pki)/ca.crt"), keyPEM: try PrivateFile.read("\(pki)/ca.key"))
        try await site.each { host in
            let old = try authority.issue(
                CertificateSpec(
                    commonName: "system:node:\(host)", organizations: ["system:nodes"], dnsNames: [host],
                    ipAddresses: [DevelopmentCluster.address(host)], validitySeconds: 3600),
                now: wallClockSeconds() - 7200)
            try await site.cluster.tern("kill", host)
            try PrivateFile.write(old.keyPEM, to: "\(folder(host))/kubelet.key")
            try PrivateFile.write(old.certificatePEM, to: "\(folder(host))/kubelet.crt", mode: 0o644)
            try await site.cluster.start(host)
        }
    }

    func heal() async throws {
        try await site.each { host in
            try await site.cluster.tern("kill", host)
            try Files.remove("\(folder(host))/kubelet.crt")
            try await site.cluster.start(host)
        }
    }
}

/// Removes a master from the cluster; healing adds it again, with an empty store.
struct MemberChange: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        for host in site.hosts {
            try await site.cluster.tern("kill", host)
            let id = try await number(of: host)
            try await ask(besides: host, "remove", id)
        }
    }

    func heal() async throws {
        for host in site.hosts {
            try await ask(besides: host, "add", "https://\(DevelopmentCluster.address(host)):2380")
            let store = site.cluster.store(host)
            try await site.cluster.run(["find", store, "-mindepth", "1", "-delete"])
            try await site.cluster.start(host)
        }
    }

    private func number(of host: String) async throws -> String {
        for line in try await ask(besides: host, "list").split(separator: "\n") {
            if line.contains("//\(DevelopmentCluster.address(host)):") { return String(line.prefix { $0 != "\t" }) }
        }
        throw ChaosError("\(host) is no member")
    }

    /// `tern member` on another master, again while it has no leader.
    @discardableResult
    private func ask(besides host: String, _ words: String...) async throws -> String {
        let cluster = site.cluster
        let other = cluster.masters.first { $0 != host } ?? host
        let command =
            [cluster.binary, "host", other, "--", cluster.binary, "member"] + words
            + [
                "--endpoint", "https://\(DevelopmentCluster.address(other)):2379", "--pki-dir",
                "\(cluster.folder)/.tern/pki"
            ]
        var last = ""
        for _ in 0..<100 {
            let result = try await cluster.attempt(command)
            if result.status == 0 { return result.output }
            last = result.output
            try await Task.sleep(for: .milliseconds(200))
        }
        throw ChaosError("tern member \(words.joined(separator: " ")): \(last)")
    }
}
