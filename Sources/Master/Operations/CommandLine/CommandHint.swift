// Suggests a command when the user types an unknown one: by part of its name, by edit distance, or as the equivalent of
// a kubeadm, k3s or docker command. No I/O.

package enum CommandHint {
    private static let distanceMax = 2
    /// Commands of kubeadm, k3s and docker, with their equivalents here.
    private static let equivalents = [
        "reset": "tern remove", "health": "tern status", "completion": "tern --generate-completion-script bash",
        "uninstall": "apt-get remove tern", "server": "tern master", "agent": "tern worker",
        "logs": "kubectl logs, journalctl -u tern-master or -u tern-worker", "kubectl": "kubectl",
        "images": "tern image list", "load": "tern image load", "certs": "tern keys", "etcd": "tern kv",
        "etcd-snapshot": "tern backup"
    ]

    /// The command that the user probably meant; nil if none is similar.
    package static func suggestion(_ word: String, among names: [String], below group: String = "tern") -> String? {
        if group == "tern", let equivalent = equivalents[word] { return equivalent }
        let prefixMatch = names.filter { !word.isEmpty && ($0.hasPrefix(word) || word.hasPrefix($0)) }.min {
            $0.count < $1.count
        }
        let nearest = names.map { (name: $0, editDistance: editDistance(word, $0)) }.min {
            $0.editDistance < $1.editDistance
        }
        let distanceMax = min(distanceMax, word.count / 2)
        return (prefixMatch ?? nearest.flatMap { $0.editDistance <= distanceMax ? $0.name : nil }).map {
            "\(group) \($0)"
        }
    }

    /// The Levenshtein distance: the number of letters to insert, remove or replace.
    private static func editDistance(_ word: String, _ other: String) -> Int {
        let other = Array(other)
        // `row[n]` is the distance between the letters of `word` read so far and the first n letters of `other`.
        var row = Array(0...other.count)
        for (line, letter) in word.enumerated() {
            var diagonal = row[0]
            row[0] = line + 1
            for (column, otherLetter) in other.enumerated() {
                let cost = min(diagonal + (letter == otherLetter ? 0 : 1), row[column] + 1, row[column + 1] + 1)
                (diagonal, row[column + 1]) = (row[column + 1], cost)
            }
        }
        return row[other.count]
    }
}
