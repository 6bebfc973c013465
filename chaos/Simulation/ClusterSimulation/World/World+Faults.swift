// Begins each kind of fault, waits while it lasts, and ends it.
import API

extension World {
    func strike(_ fault: Fault, for lasts: Milliseconds) async {
        switch fault {
        case .kill(let role, let writes): await kill(role, afterWrites: writes, for: lasts)
        case .cutOff(let role): await change(role, for: lasts) { $0.store.isCutOff = $1 }
        case .stall(let role): await change(role, for: lasts) { $0.store.isStalled = $1 }
        case .holdCommits(let writes):
            await after(loopWrites: writes) { [log] in log.isHeld = true }
            await pause(lasts - Self.triggerMax)
            log.isHeld = false
        case .holdWrite(let write): await hold(write, for: lasts)
        case .restore(let backup): await restore(backup, after: lasts)
        case .election: log.depose()
        case .lag(let role, let resource):
            await change(role, for: lasts) { master, isOn in
                master.lagging.removeAll { $0 == resource }
                if isOn { master.lagging.append(resource) }
            }
        case .masterClock(let role, let ahead):
            await change(role, for: lasts) { $0.machine.clockAhead = $1 ? ahead : 0 }
        case .nodeClock(let node, let ahead): await during(lasts) { workers[node].machine.clockAhead = $0 ? ahead : 0 }
        case .cutOffNode(let node): await during(lasts) { workers[node].cuts += $0 ? 1 : -1 }
        case .powerOff(let node): await stop(workers[node], losesPower: true, for: lasts)
        case .killKubelet(let node): await stop(workers[node], losesPower: false, for: lasts)
        case .runtimeForgets(let node): workers[node].machine.run { workers[node].runtime.forget() }
        case .webhookHangs: await hangWebhook(for: lasts)
        case .lossyNetwork: await during(lasts) { lossyNetworks += $0 ? 1 : -1 }
        }
    }

    private func during(_ time: Milliseconds, _ set: (_ isOn: Bool) -> Void) async {
        set(true)
        await pause(time)
        set(false)
    }

    private func masters(_ role: MasterRole) -> [MasterProcess] {
        let leader = masters.first { $0.store === log.leader } ?? masters[0]
        let followers = masters.filter { $0 !== leader }
        switch role {
        case .leader: return [leader]
        case .follower: return [timeline.chance.pick(followers)]
        case .followers: return followers
        }
    }

    private func change(_ role: MasterRole, for time: Milliseconds, _ set: (MasterProcess, _ isOn: Bool) -> Void) async
    {
        let chosen = masters(role)
        await during(time) { isOn in for master in chosen { set(master, isOn) } }
    }

    private func stop(_ worker: Worker, losesPower: Bool, for time: Milliseconds) async {
        await during(time) { $0 ? worker.stop(losesPower: losesPower) : worker.start(in: self) }
    }

    /// A fault waits at most so long for the writes after which it begins.
    private static let triggerMax: Milliseconds = 2000

    /// Calls `begin` once: right after so many writes of the leader's loops, or after `triggerMax`. Returns after that
    /// time.
    private func after(loopWrites writes: Int, _ begin: @escaping () -> Void) async {
        var left = writes
        if left == 0 { begin() }
        masters(.leader)[0].loopWrote = {
            left -= 1
            if left == 0 { begin() }
        }
        await pause(Self.triggerMax)
        if left > 0 { begin() }
        left = 0
    }

    private func hold(_ write: LoopWrite, for time: Milliseconds) async {
        loopSends = { [self] request in
            guard write.matches(request) else { return }
            story.tell("the disks hang from this request on: \(request.text)")
            log.isHeld = true
            loopSends = { _ in }
        }
        await pause(Self.triggerMax)
        loopSends = { _ in }
        await pause(time - Self.triggerMax)
        log.isHeld = false
    }

    private func kill(_ role: MasterRole, afterWrites writes: Int, for time: Milliseconds) async {
        let victims = masters(role)
        await after(loopWrites: writes) { for master in victims where !master.store.isStopped { master.kill() } }
        await pause(time - Self.triggerMax)
        restart(victims)
    }

    func restart(_ victims: [MasterProcess]) {
        for victim in victims {
            guard let place = masters.firstIndex(where: { $0 === victim }) else { continue }
            masters[place] = MasterProcess(self, on: victim.machine)
            log.members[place] = masters[place].store
            masters[place].start()
            log.reconsider()
            story.tell("\(victim.name) starts again")
        }
    }

    private func hangWebhook(for time: Milliseconds) async {
        let resource = GroupVersionResource.webhooks
        var hook: JSON = ["name": "pods.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"]]
        hook["timeoutSeconds"] = .int(Self.webhookSeconds)
        hook["clientConfig", "service"] = ["namespace": "default", "name": "absent"]
        hook["rules"] = [["operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]]]
        var object = JSON.manifest(resource, "ValidatingWebhookConfiguration", "hook")
        object["webhooks"] = [hook]
        await User(self).send(Request(verb: .create, resource: resource, body: object))
        await during(time) { hangingWebhooks += $0 ? 1 : -1 }
        await User(self).removeWebhook()
    }
}
