// Words the cause of a failure of rclone or age. Their own output can quote credentials, such as a signed URL, and a
// failure reaches the verdict, the history, Events and notifications. So no part of the output is passed on. No I/O.

enum OffsiteCause {
    /// Phrases of the system and of rclone, in lower case, and Tern's words for them. The first match counts.
    private static let causes: [(phrases: [String], words: String)] = [
        (["didn't find section in config file"], "the configuration lacks this remote"),
        (["no such host", "server misbehaving"], "the remote's name does not resolve"),
        (["connection refused"], "the remote refuses the connection"),
        (["i/o timeout", "no route to host", "network is unreachable"], "the remote does not answer"),
        (["x509:"], "the remote's certificate is not trusted"),
        (["read-only file system"], "read-only file system"),
        (["no space left", "quota exceeded", "remaining disk space"], "no space is left"),
        (
            [
                "permission denied", "accessdenied", "forbidden", "unauthorized", "invalidaccesskeyid",
                "signaturedoesnot"
            ],
            "access is denied"
        ),
        (["directory not found", "object not found", "nosuchbucket"], "the folder or file does not exist"),
        (["already locked"], "another backup has the repository locked, or has died within the last 30 minutes"),
        (["no identity matched"], "the private key does not fit"),
        (["post request"], "the remote refuses an upload, perhaps because it is full")
    ]

    static func words(for output: String, status: Int32) -> String {
        let text: String = output.lowercased()
        return causes.first { $0.phrases.contains { text.contains($0) } }?.words ?? "it ended with status \(status)"
    }
}
