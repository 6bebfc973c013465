// One look at what runs on each adopted machine that is not declared lost. A machine without an answer is in no list.
import API
import APIClient
import Adoption
import Program

struct Survey {
    /// The machines whose master answers, with or without a majority.
    private(set) var masters: [PlaneClient] = []
    /// A machine whose kube-apiserver serves the etcd that was adopted.
    private(set) var untouched: PlaneClient?
    /// Another machine whose kube-apiserver serves an etcd that a `revert` has made.
    private(set) var returned: PlaneClient?
    /// The machine whose etcd this one can join. For one that has converted, that may be the etcd that was adopted.
    private(set) var joinable: PlaneClient?
    /// By the machines' addresses.
    private(set) var standings: [String: Standing] = [:]
    private(set) var clusters: [String: UInt64] = [:]
    private(set) var silences: [String] = []

    init(_ site: AdoptionSite, _ record: AdoptionRecord, lost: Set<String> = []) async throws {
        for machine in record.adopted where machine == record.own || !lost.contains(machine.name) {
            let client: PlaneClient = try site.client(machine, port: record.apiPort)
            do {
                if try await client.plane() == .tern {
                    masters.append(client)
                } else if try await client.position().cluster == record.etcdCluster {
                    untouched = untouched ?? client
                    if machine != record.own, record.returnedCluster != nil { joinable = joinable ?? client }
                } else if machine != record.own {
                    returned = returned ?? client
                    joinable = returned
                }
            } catch {
                let post: StandingPost? = await client.post()
                standings[machine.address] = post?.standing
                clusters[machine.address] = post?.cluster
                if post == nil { silences.append("\(machine.name): \(error)") }
            }
        }
    }

    /// Runs `body` with the first master for which it works.
    func withMaster<Value>(_ body: (PlaneClient) async throws -> Value) async throws -> Value {
        var problem: any Error = CommandFailure(silences.joined(separator: "; "))
        for master in masters {
            do { return try await body(master) } catch let refusal as Refusal { throw refusal } catch {
                problem = error
            }
        }
        throw problem
    }
}
