// The three steps of `tern adopt` on one machine: the check, the swap to Tern, and the swap back.
import Adoption
import Machine
import Program

package struct AdoptionSteps {
    private let kubeadm: KubeadmMachine
    private let services: MachineServices
    private let waitSeconds: Int
    private let rehearsalSeconds: Int

    package init(kubeadmDirectory: String, services: MachineServices, waitSeconds: Int, rehearsalSeconds: Int) throws {
        try requireRoot("to read the cluster's keys")
        kubeadm = try KubeadmMachine(directory: "/" + kubeadmDirectory.split(separator: "/").joined(separator: "/"))
        (self.services, self.waitSeconds, self.rehearsalSeconds) = (services, waitSeconds, rehearsalSeconds)
    }

    /// Throws if something forbids the next swap. Returns whether the machine is adopted.
    @discardableResult
    package func check() async throws -> Bool {
        if let record = try kubeadm.record(), [.tern, .leavingTern].contains(record.phase) {
            let wayBack = WayBack(kubeadm: kubeadm, services: services, record: record)
            try wayBack.printNotes()
            try await wayBack.check()
            printLine("This machine is adopted, and nothing forbids 'tern adopt revert'.")
            return true
        }
        try await perform { takeover in
            if let record = try takeover.site.record(),
                record.phase != .leavingKubeadm || takeover.site.kubeadm.hasParked
            {
                throw CommandFailure(
                    "this machine is in the middle of a swap: use 'tern adopt run' or 'tern adopt revert'")
            }
            _ = try await takeover.check.run()
            printLine("Nothing forbids the adoption of this machine, and nothing was changed.")
        }
        return false
    }

    package func run(consent: Consent) async throws {
        try await obtain(
            consent, "A master replaces kubeadm's etcd and components on this machine. The API pauses meanwhile.")
        try await swap { try await $0.run() }
    }

    /// `lost` names the control-plane machines that stay off.
    package func revert(lost: Set<String>, consent: Consent) async throws {
        let loss = lost.isEmpty ? "" : " Writes that only \(lost.sorted().joined(separator: ", ")) had are lost."
        try await obtain(consent, "kubeadm's etcd and components replace this master. The API pauses meanwhile.\(loss)")
        try await swap { try await Handback(site: $0.site, lost: lost).run($0) }
    }

    private func obtain(_ consent: Consent, _ effect: String) async throws {
        if consent == .dryRun { try await check() }
        try consent.obtain(effect)
    }

    private func perform(_ body: (Takeover) async throws -> Void) async throws {
        let site = try AdoptionSite(kubeadm: kubeadm, services: services, patience: .patience(seconds: waitSeconds))
        do {
            try await body(
                Takeover(site: site, check: AdoptionCheck(site: site, rehearsalSeconds: rehearsalSeconds)))
        } catch {
            await site.finish()
            throw error
        }
        await site.finish()
    }

    /// Another machine's failure can end any step, so each error that is not final says how to go on.
    private func swap(_ body: (Takeover) async throws -> Void) async throws {
        try await perform { takeover in
            do { try await body(takeover) } catch {
                if error is Refusal || error is AdoptionError || error is UndoneAdoption { throw error }
                throw CommandFailure(
                    "\(error)\nRepeat the command to go on. 'tern adopt run' and 'tern adopt revert' undo each other."
                )
            }
        }
    }
}
