// Finds the paths and positions of keys in a JSON text, to report duplicate and unknown fields in their order.
// It reads the text a second time, and only if there is such a field. The text must have passed `JSONParser`, which
// checks its syntax and limits its depth.
import System

package enum JSONOutline {
    /// Longer paths are truncated, because they appear in messages.
    static let pathBytesMax = 1024

    /// An object or array that the scan has entered and not yet left.
    private struct Level {
        let isArray: Bool
        /// The hash of the path of this object or array.
        let hash: UInt64
        let isRoot: Bool
        /// In an array, the index of the current element.
        var index = 0
        /// In an object, the byte range of the current key in the text, without its quotes.
        var key = 0..<0
        /// The hash of the path of the current element or member.
        var memberHash: UInt64

        /// Sets `memberHash` for the array element at `index`. Paths such as `a.b[0]` are hashed piece by piece, so the
        /// scan builds no path strings.
        mutating func enterElement() {
            memberHash = FNV.hash("[\(index)]".utf8, after: hash)
        }
    }

    /// The paths of the keys at these offsets (of their opening quotes), in the order of the text.
    static func paths(of offsets: [Int], in bytes: UnsafeRawBufferPointer) -> [String] {
        let wantedOffsets = Set(offsets)
        var paths: [String] = []
        forEachKey(bytes) { offset, levels in
            guard wantedOffsets.contains(offset) else { return }
            let path = pathText(levels, bytes)
            if !paths.contains(path) { paths.append(path) }
        }
        return paths
    }

    private static func pathText(_ levels: [Level], _ bytes: UnsafeRawBufferPointer) -> String {
        var path = ""
        for level in levels {
            if level.isArray {
                path += "[\(level.index)]"
            } else {
                let key = UnsafeRawBufferPointer(rebasing: bytes[level.key].prefix(pathBytesMax))
                path += (path.isEmpty ? "" : ".") + String(decoding: key, as: UTF8.self)
            }
            if path.utf8.count > pathBytesMax { return String(path.prefix(pathBytesMax)) + "..." }
        }
        return path
    }

    /// Returns the messages about duplicate and unknown fields, in the order in which the fields appear in `text`.
    /// A duplicate field that is unknown, or lies inside an unknown one, gets no message of its own.
    package static func problems(duplicatePaths: [String], unknownPaths: [String], in text: [UInt8]) -> [String] {
        // Paths look like `spec.containers[0].name`. `CheckedObject.message` makes `unknown field "<path>"`.
        let reportedDuplicates = duplicatePaths.filter { path in
            !unknownPaths.contains { path == $0 || path.isDescendant(of: $0) }
        }
        let messages =
            reportedDuplicates.map { "duplicate field \(Go.quote($0))" } + unknownPaths.map(message)
        if reportedDuplicates.isEmpty || unknownPaths.isEmpty { return messages }
        // Find each path's first two offsets by its hash. A duplicate is sorted by its second occurrence.
        let pathHashes = (reportedDuplicates + unknownPaths).map { FNV.hash($0.utf8) }
        var offsets: [UInt64: [Int]] = Dictionary(pathHashes.map { ($0, []) }, uniquingKeysWith: { first, _ in first })
        text.withUnsafeBytes { bytes in
            forEachKey(bytes) { offset, levels in
                guard let hash = levels.last?.memberHash, let occurrences = offsets[hash], occurrences.count < 2 else {
                    return
                }
                offsets[hash] = occurrences + [offset]
            }
        }
        let order = pathHashes.enumerated().map { index, hash -> Int in
            let occurrences = offsets[hash] ?? []
            return (index < reportedDuplicates.count ? occurrences.last : occurrences.first) ?? .max
        }
        return messages.indices.sorted { (order[$0], $0) < (order[$1], $1) }.map { messages[$0] }
    }

    static func message(unknownPath: String) -> String { "unknown field \(Go.quote(unknownPath))" }

    /// Calls `visit` for each key with the offset of its opening quote and the levels that enclose it.
    private static func forEachKey(_ bytes: UnsafeRawBufferPointer, _ visit: (Int, [Level]) -> Void) {
        var levels: [Level] = []
        var expectsKey = false
        var position = 0
        while position < bytes.count {
            let byte = bytes[position]
            switch byte {
            case UInt8(ascii: "{"), UInt8(ascii: "["):
                let isArray = byte == UInt8(ascii: "[")
                let hash = levels.last?.memberHash ?? FNV.empty
                levels.append(Level(isArray: isArray, hash: hash, isRoot: levels.isEmpty, memberHash: hash))
                if isArray { levels[levels.count - 1].enterElement() }
                expectsKey = !isArray
            case UInt8(ascii: "}"), UInt8(ascii: "]"):
                levels.removeLast(min(1, levels.count))
                expectsKey = false
            case UInt8(ascii: ","):
                guard let last = levels.indices.last else { break }
                expectsKey = !levels[last].isArray
                if levels[last].isArray {
                    levels[last].index += 1
                    levels[last].enterElement()
                }
            case UInt8(ascii: "\""):
                let end = endOfString(bytes, position)
                if expectsKey, let last = levels.indices.last {
                    levels[last].key = (position + 1)..<end
                    let start =
                        levels[last].isRoot ? levels[last].hash : FNV.hash(".".utf8, after: levels[last].hash)
                    levels[last].memberHash = FNV.hash(bytes[(position + 1)..<end], after: start)
                    visit(position, levels)
                }
                expectsKey = false
                position = end
            default: break
            }
            position += 1
        }
    }

    /// The offset of the closing quote.
    private static func endOfString(_ bytes: UnsafeRawBufferPointer, _ start: Int) -> Int {
        var position = start + 1
        while position < bytes.count, bytes[position] != UInt8(ascii: "\"") {
            position += bytes[position] == UInt8(ascii: "\\") ? 2 : 1
        }
        return min(position, bytes.count)
    }
}

extension String {
    fileprivate func isDescendant(of path: String) -> Bool {
        guard utf8.count > path.utf8.count, utf8.starts(with: path.utf8) else { return false }
        let next = utf8[utf8.index(utf8.startIndex, offsetBy: path.utf8.count)]
        return next == UInt8(ascii: ".") || next == UInt8(ascii: "[")
    }
}
