// Which cluster a command chooses, from its flags and from what is at hand.
import DevCluster
import Machine
import Operations
import Program
import Testing

@testable import Admin

@Suite struct ClusterChoiceTests {
    private static let master = InstalledMaster(
        ServiceFlags(.master, flags: ["--data-dir", "/data", "--pki-dir", "/keys"]))
    private let development = "the development cluster in /nowhere", installed = "the cluster of this machine's master"

    private func everything() throws -> Surroundings {
        Surroundings(
            development: try Layout(baseDirectory: "/nowhere"), master: Self.master, variableKubeconfigs: ["/variable"],
            homeKubeconfig: "/home", machineKubeconfig: "/machine")
    }

    private func choice(
        _ need: ClusterRequest.Need, _ place: Surroundings, _ flags: (inout ClusterRequest) -> Void = { _ in }
    ) throws -> ClusterChoice? {
        var request = ClusterRequest(need, changes: true)
        flags(&request)
        return try ClusterChoice.make(request, in: place)
    }

    @Test(arguments: [ClusterRequest.Need.keys, .api])
    func `every command prefers the folder's cluster to the machine's, and names the other`(
        _ need: ClusterRequest.Need
    ) throws {
        var place = try everything()
        #expect(try choice(need, place)?.source.title == development)
        #expect(try choice(need, place)?.alternative?.contains("--config-dir /etc/tern") == true)
        #expect(
            try choice(need, place) { $0.machine = MachineServices(configDir: "/etc/tern") }?.source.title == installed)
        #expect(try choice(need, place) { $0.pkiDir = "/other" }?.source.title == "the cluster of /other")
        place.development = nil
        #expect(try choice(need, place)?.source.title == installed)
        #expect(try choice(need, place)?.alternative == nil)
    }

    @Test func `a kubeconfig serves a command of the API where there are no keys`() throws {
        var place = try everything()
        (place.development, place.mayReadKeys) = (nil, false)
        #expect(try choice(.api, place)?.source.title == "the cluster of /variable")
        #expect(try choice(.api, place)?.alternative?.contains("sudo") == true)
        #expect(try choice(.keys, place)?.source.title == installed)
        (place.master, place.variableKubeconfigs) = (nil, [])
        #expect(try choice(.api, place)?.source.title == "the cluster of /home")
        #expect(try choice(.keys, place) == nil)
    }

    @Test func `a command with the user's rights finds its kubeconfig as kubectl does, and never takes the keys`()
        throws
    {
        var place = try everything()
        #expect(try choice(.user, place) { $0.kubeconfig = "/named" }?.source.title == "the cluster of /named")
        #expect(try choice(.user, place)?.source.title == "the cluster of /variable")
        place.variableKubeconfigs = []
        #expect(try choice(.user, place)?.source.title == "the cluster of /nowhere/.tern/kubeconfig")
        place.missingKubeconfigs = ["/mistyped"]
        #expect(try choice(.user, place) == nil)
        place.missingKubeconfigs = []
        (place.development, place.homeKubeconfig, place.machineKubeconfig) = (nil, nil, nil)
        #expect(try choice(.user, place) == nil)
    }

    @Test func `a context chooses the kubeconfig, and no flag of the keys is dropped beside it`() throws {
        let place = try everything()
        #expect(try choice(.api, place) { $0.context = "a" }?.source.title == "the cluster of /variable")
        #expect(throws: CommandFailure.self) { try choice(.api, place) { ($0.kubeconfig, $0.pkiDir) = ("/a", "/b") } }
        #expect(throws: CommandFailure.self) { try choice(.api, place) { ($0.context, $0.servers) = ("a", ["b:1"]) } }
    }

    @Test func `the master's own keys count unless another data directory is named`() throws {
        for (directory, title) in [
            ("/data", installed), ("/var/lib/tern", installed), ("/spare", "the cluster of /spare/pki")
        ] {
            #expect(
                try choice(.keys, try everything()) { $0.machine = MachineServices(dataDir: directory) }?.source.title
                    == title)
        }
        let leftOver = Surroundings(identityWithoutSettings: "/var/lib/tern/pki")
        #expect(try choice(.keys, leftOver) == nil)
        #expect(
            try choice(.keys, leftOver) { $0.storeURL = "https://a:1" }?.source.title
                == "the cluster of /var/lib/tern/pki")
    }

    @Test func `a worker is told to ask a master, and not to make a development cluster`() {
        let advice = ClusterChoice.absence(ClusterRequest(.api, changes: false), in: Surroundings(hasWorker: true))
            .description
        #expect(advice.contains("run this on one") && advice.contains("--kubeconfig") && !advice.contains("make up"))
    }
}
