// `tern member`: lists and changes the members of the replicated store. `list` and `transfer` ask the masters of the
// development cluster or of this machine's cluster. The other commands ask a running member at its client address, or
// change the data of a stopped one.
import API
import ArgumentParser
import Identity
import KVEtcd
import NetGRPC
import NetHTTP
import NetPKI
import Protobuf
import System

struct MemberCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "List, add, remove and recover members of the replicated store.",
        subcommands: [List.self, Transfer.self, Add.self, Remove.self, Promote.self, Recover.self, Certificate.self])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the members of this cluster, or of the one at --endpoint.")
        @OptionGroup var endpoint: OptionalEndpointArguments

        func run() async throws {
            if let endpoint = endpoint.ifSpecified { return try await MemberCommand.list(endpoint) }
            let report = try await MastersReport.current()
            let statuses = report.statuses.compactMap(\.status)
            let leaderStatus = statuses.first { $0["name"]?.string == report.leader }
            guard let status = leaderStatus ?? statuses.first else { throw CommandFailure("no master answers") }
            for member in status["members"]?.elements ?? [] {
                let leaderMark = member["isLeader"]?.bool == true ? "leader" : ""
                let fields = [member["id"], member["name"], member["role"], member["address"]]
                let columns: [String] = fields.map { $0?.string ?? "" }
                printLine((columns + [leaderMark]).joined(separator: "\t"))
            }
        }
    }

    private static func list(_ endpoint: EndpointArguments) async throws {
        var reader = ProtobufReader(try await endpoint.call("Cluster/MemberList", []))
        while try reader.next() {
            guard reader.field == 2 else { continue }  // MemberListResponse.members
            var member = try reader.message()
            var (id, name, address, role) = ("", "", "", "voter")
            while try member.next() {
                // The fields of etcd's Member: 1 ID, 2 name, 3 peerURLs, 5 isLearner. The witness field is Tern's own.
                switch member.field {
                case 1: id = String(try member.uint64(), radix: 16)
                case 2: name = try member.string()
                case 3: address = try member.string()
                case 5: if try member.bool() { role = "learner" }
                case EtcdService.witnessField: if try member.bool() { role += " witness" }
                default: continue
                }
            }
            printLine([id, name, role, address].joined(separator: "\t"))
        }
    }

    struct Transfer: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "transfer", abstract: "Hand leadership to another master.")
        @Argument(help: "The new leader. [default: the leader chooses]")
        var name: String?

        func run() async throws {
            let (clients, masters) = try await MasterClients.current()
            for host in masters {
                guard let status = await clients.call("GET", host, "/tern/status"), status["role"]?.string == "leader"
                else { continue }
                let response = await clients.call("POST", host, "/tern/transfer" + (name.map { "?to=\($0)" } ?? ""))
                if response?["ok"]?.bool == true { return }
                let reason = response?["error"]?.string ?? response?["message"]?.string
                throw CommandFailure(reason ?? "\(host.name) did not answer")
            }
            throw CommandFailure("no master leads")
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: """
                Add a member as a learner; it becomes a voter when it has caught up. Start it with \
                --initial-cluster-state existing.
                """
        )
        @Argument(help: "The URL at which the other members reach the new one: https://host:2380") var peerURL: String
        @Flag(help: "Keep the member a learner (it gets the data but does not vote) until 'tern member promote'.")
        var learner = false
        @Flag(
            help: """
                Add a witness: a member that votes but stores no keys. A cluster can have one witness at most, and \
                must also have at least two members that store data.
                """) var witness = false
        @OptionGroup var endpoint: EndpointArguments

        func run() async throws {
            var request = ProtobufWriter()
            request.strings(1, [peerURL])  // MemberAddRequest.peerURLs
            request.bool(2, learner)  // MemberAddRequest.isLearner
            request.bool(EtcdService.witnessField, witness)
            let response = try await endpoint.call("Cluster/MemberAdd", request.bytes)
            // Prints the new member's ID: field 1 of MemberAddResponse.member, which is field 2.
            var reader = ProtobufReader(response)
            while try reader.next() {
                guard reader.field == 2 else { continue }
                var member = try reader.message()
                while try member.next() { if member.field == 1 { printLine(String(try member.uint64(), radix: 16)) } }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "remove", abstract: "Remove a member permanently.")
        @Argument(help: "The member's ID, as 'tern member list' or 'etcdctl member list' shows it.") var id: String
        @OptionGroup var endpoint: EndpointArguments

        func run() async throws { _ = try await endpoint.call("Cluster/MemberRemove", memberRequest(id)) }
    }

    struct Certificate: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "certificate",
            abstract: "Write a client certificate for a master's store, for tools such as etcdctl.",
            discussion: "Makes ca.crt, client.crt and client.key: for --cacert, --cert and --key.")
        @Option(help: "The cluster's identity directory. [default: this master's]") var pkiDir: String?
        @Option(help: "The output directory; existing files are overwritten.") var output = "."
        @Option(help: "The client's name, as logs show it.") var name = "tern-admin"

        func run() throws {
            guard let directory = try pkiDir ?? InstalledMaster.current()?.identity else {
                throw CommandFailure("this machine has no master: name the identity directory, --pki-dir")
            }
            let identity = try ClusterIdentity(existing: directory)
            let issued = try identity.storeClientCertificate(name: name)
            try Files.makeDirectory(output, mode: 0o700)
            try PrivateFile.write(identity.storeCA.certificatePEM, to: "\(output)/ca.crt", mode: 0o644)
            try PrivateFile.write(issued.certificatePEM, to: "\(output)/client.crt", mode: 0o644)
            try PrivateFile.write(issued.keyPEM, to: "\(output)/client.key")
            printLine("--cacert \(output)/ca.crt --cert \(output)/client.crt --key \(output)/client.key")
        }
    }

    struct Promote: AsyncParsableCommand {
        static let configuration = CommandConfiguration(commandName: "promote", abstract: "Make a learner a voter.")
        @Argument(help: "The member's ID.") var id: String
        @OptionGroup var endpoint: EndpointArguments

        func run() async throws { _ = try await endpoint.call("Cluster/MemberPromote", memberRequest(id)) }
    }
}

/// Encodes a MemberRemoveRequest or MemberPromoteRequest. `text` is the member's ID in hexadecimal.
private func memberRequest(_ text: String) throws -> [UInt8] {
    guard let id = UInt64(text, radix: 16) else { throw ValidationError("no member's number: \(text)") }
    var request = ProtobufWriter()
    request.uint64(1, id)
    return request.bytes
}

extension EndpointArguments {
    /// Makes one unary etcd call, such as `Cluster/MemberList`, to a running member.
    func call(_ method: String, _ request: [UInt8]) async throws -> [UInt8] {
        let channel = try channel()
        do throws(GRPCStatus) {
            let response = try await channel.unary("/etcdserverpb.\(method)", request)
            await channel.close()
            return response
        } catch { throw CommandFailure(error.message) }
    }
}
