// Rewrites the links of an HTML page while it passes through: the attributes of tags that contain addresses. All other
// bytes stay unchanged. Each byte is read once, and at most one tag is kept in memory.

package struct LinkRewriter {
    /// A tag above this size is passed through without rewriting.
    static let tagBytesMax = 32 << 10

    private enum State {
        case text
        /// Inside a tag. `quote` is the quotation mark of the attribute value that is open, if any.
        case tag(quote: UInt8?)
        /// Inside a comment, directly after this many `-`.
        case comment(dashes: Int)
        /// The content of an element without inner tags, up to its end tag, of which `matched` bytes were read.
        case raw(end: [UInt8], matched: Int)
    }

    private let links: ProxyLinks
    private var state = State.text
    private var tag: [UInt8] = []

    package init(_ links: ProxyLinks) { self.links = links }

    /// The next part of the page, rewritten up to the last complete tag.
    package mutating func feed(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        var out: [UInt8] = []
        out.reserveCapacity(bytes.underestimatedCount + 64)
        for byte in bytes { process(byte, &out) }
        return out
    }

    /// Returns the buffered bytes of a page that ends inside a tag.
    package mutating func finish() -> [UInt8] {
        defer { tag = [] }
        return tag
    }

    private mutating func process(_ byte: UInt8, _ out: inout [UInt8]) {
        switch state {
        case .text:
            guard byte == UInt8(ascii: "<") else { return out.append(byte) }
            tag = [byte]
            state = .tag(quote: nil)
        case .tag(let quote): processInTag(byte, quote, &out)
        case .comment(let dashes):
            out.append(byte)
            let isEnd = byte == UInt8(ascii: ">") && dashes >= 2
            state = isEnd ? .text : .comment(dashes: byte == UInt8(ascii: "-") ? dashes + 1 : 0)
        case .raw(let end, let matched):
            out.append(byte)
            // `| 0x20` lowercases an ASCII letter.
            let isMatch = (byte | 0x20) == (end[matched] | 0x20)
            let count = isMatch ? matched + 1 : (byte == end[0] ? 1 : 0)
            state = count == end.count ? .text : .raw(end: end, matched: count)
        }
    }

    private mutating func processInTag(_ byte: UInt8, _ quote: UInt8?, _ out: inout [UInt8]) {
        tag.append(byte)
        // A `<` that no letter or `!` follows begins an end tag or is text. Neither has links.
        if tag.count == 2 && !byte.isLetter && byte != UInt8(ascii: "!") { return flushTag(to: .text, &out) }
        if tag.elementsEqual("<!--".utf8) { return flushTag(to: .comment(dashes: 2), &out) }
        if tag.count > Self.tagBytesMax { return flushTag(to: .text, &out) }
        if let quote {
            if byte == quote { state = .tag(quote: nil) }
            return
        }
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "'"):
            // A quote begins a value only after an equals sign.
            let previous = tag.dropLast().last { !$0.isSpace }
            if previous == UInt8(ascii: "=") { state = .tag(quote: byte) }
        case UInt8(ascii: ">"):
            var parser = TagParser(tag)
            tag = parser.rewritten(links)
            let isRaw = TagParser.rawElements.contains(parser.element)
            flushTag(to: isRaw ? .raw(end: Array("</\(parser.element)".utf8), matched: 0) : .text, &out)
        default: break
        }
    }

    private mutating func flushTag(to next: State, _ out: inout [UInt8]) {
        out += tag
        tag = []
        state = next
    }
}

/// One start tag.
private struct TagParser {
    /// Elements whose content is text, up to their end tag.
    static let rawElements: Set<String> = [
        "script", "style", "textarea", "title", "xmp", "iframe", "noembed", "noframes"
    ]
    /// Attributes that contain one address, with the elements in which they do.
    private static let linkAttributes: [String: Set<String>] = [
        "action": ["form"], "background": ["body"], "cite": ["blockquote", "del", "ins", "q"],
        "classid": ["object"], "codebase": ["applet", "object"], "data": ["object"],
        "formaction": ["button", "input"], "href": ["a", "area", "base", "link"], "icon": ["command"],
        "longdesc": ["frame", "iframe", "img"], "manifest": ["html"], "poster": ["video"], "profile": ["head"],
        "src": ["audio", "embed", "frame", "iframe", "img", "input", "script", "source", "video"],
        "usemap": ["img", "input", "object"]
    ]

    private let bytes: [UInt8]
    /// Begins after the `<`.
    private var position = 1
    private(set) var element = ""

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        element = scan { !$0.isSpace && $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: ">") }.lowercased()
    }

    /// Advances over the bytes that `isPart` accepts, and returns them.
    private mutating func scan(_ isPart: (UInt8) -> Bool) -> String {
        let start = position
        while position < bytes.count, isPart(bytes[position]) { position += 1 }
        return String(decoding: bytes[start..<position], as: UTF8.self)
    }

    mutating func rewritten(_ links: ProxyLinks) -> [UInt8] {
        var out: [UInt8] = []
        var copiedUpTo = 0
        while position < bytes.count {
            _ = scan { $0.isSpace || $0 == UInt8(ascii: "/") }
            let start = position
            let name = scan { !$0.isSpace && !"/>=".utf8.contains($0) }.lowercased()
            _ = scan(\.isSpace)
            guard position < bytes.count, bytes[position] == UInt8(ascii: "=") else {
                if position == start { position += 1 }
                continue
            }
            position += 1
            _ = scan(\.isSpace)
            let value = valueRange()
            guard Self.linkAttributes[name]?.contains(element) == true else { continue }
            out += bytes[copiedUpTo..<value.lowerBound]
            out += Array(links.rewritten(String(decoding: bytes[value], as: UTF8.self)).utf8)
            copiedUpTo = value.upperBound
        }
        return out + bytes[copiedUpTo...]
    }

    /// The value without its quotes. Moves the position behind the value.
    private mutating func valueRange() -> Range<Int> {
        guard position < bytes.count, bytes[position] == UInt8(ascii: "\"") || bytes[position] == UInt8(ascii: "'")
        else {
            let start = position
            _ = scan { !$0.isSpace && $0 != UInt8(ascii: ">") }
            return start..<position
        }
        let quote = bytes[position]
        position += 1
        let start = position
        _ = scan { $0 != quote }
        defer { position = min(position + 1, bytes.count) }
        return start..<position
    }
}

extension UInt8 {
    /// ASCII letters, and ASCII whitespace (space, and tab to carriage return).
    fileprivate var isLetter: Bool { (0x61...0x7A).contains(self | 0x20) }
    fileprivate var isSpace: Bool { self == 0x20 || (0x09...0x0D).contains(self) }
}
