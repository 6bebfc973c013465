// Rewrites the links of an HTML page while it passes through: the attributes of tags that contain addresses. All other
// bytes stay unchanged. Each byte is read once, and at most one tag is kept in memory.

package struct LinkRewriter {
    /// A tag above this size is passed through without rewriting.
    static let tagBytesMax = 32 << 10

    private enum State {
        case text
        case tag(quote: UInt8?)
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
        for byte in bytes { take(byte, &out) }
        return out
    }

    /// Returns the buffered bytes of a page that ends inside a tag.
    package mutating func finish() -> [UInt8] {
        defer { tag = [] }
        return tag
    }

    private mutating func take(_ byte: UInt8, _ out: inout [UInt8]) {
        switch state {
        case .text:
            guard byte == UInt8(ascii: "<") else { return out.append(byte) }
            tag = [byte]
            state = .tag(quote: nil)
        case .tag(let quote): takeTag(byte, quote, &out)
        case .comment(let dashes):
            out.append(byte)
            let isEnd = byte == UInt8(ascii: ">") && dashes >= 2
            state = isEnd ? .text : .comment(dashes: byte == UInt8(ascii: "-") ? dashes + 1 : 0)
        case .raw(let end, let matched):
            out.append(byte)
            let isNext = byte | 0x20 == end[matched] | 0x20
            let count = isNext ? matched + 1 : byte == end[0] ? 1 : 0
            state = count == end.count ? .text : .raw(end: end, matched: count)
        }
    }

    private mutating func takeTag(_ byte: UInt8, _ quote: UInt8?, _ out: inout [UInt8]) {
        tag.append(byte)
        if tag.count == 2 && !byte.isLetter && byte != UInt8(ascii: "!") { return leaveTag(to: .text, &out) }
        if tag.elementsEqual("<!--".utf8) { return leaveTag(to: .comment(dashes: 2), &out) }
        if tag.count > Self.tagBytesMax { return leaveTag(to: .text, &out) }
        if let quote {
            if byte == quote { state = .tag(quote: nil) }
            return
        }
        switch byte {
        case UInt8(ascii: "\""), UInt8(ascii: "'"):
            // A quote begins a value only after an equals sign.
            let before = tag.dropLast().last { !$0.isSpace }
            if before == UInt8(ascii: "=") { state = .tag(quote: byte) }
        case UInt8(ascii: ">"):
            var parser = TagParser(tag)
            tag = parser.rewritten(links)
            let isRaw = TagParser.rawElements.contains(parser.element)
            leaveTag(to: isRaw ? .raw(end: Array("</\(parser.element)".utf8), matched: 0) : .text, &out)
        default: break
        }
    }

    private mutating func leaveTag(to next: State, _ out: inout [UInt8]) {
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
    private static let addresses: [String: Set<String>] = [
        "action": ["form"], "background": ["body"], "cite": ["blockquote", "del", "ins", "q"],
        "classid": ["object"], "codebase": ["applet", "object"], "data": ["object"],
        "formaction": ["button", "input"], "href": ["a", "area", "base", "link"], "icon": ["command"],
        "longdesc": ["frame", "iframe", "img"], "manifest": ["html"], "poster": ["video"], "profile": ["head"],
        "src": ["audio", "embed", "frame", "iframe", "img", "input", "script", "source", "video"],
        "usemap": ["img", "input", "object"]
    ]

    private let bytes: [UInt8]
    private var at = 1
    private(set) var element = ""

    init(_ bytes: [UInt8]) {
        self.bytes = bytes
        element = word { !$0.isSpace && $0 != UInt8(ascii: "/") && $0 != UInt8(ascii: ">") }.lowercased()
    }

    private mutating func word(_ isPart: (UInt8) -> Bool) -> String {
        let start = at
        while at < bytes.count, isPart(bytes[at]) { at += 1 }
        return String(decoding: bytes[start..<at], as: UTF8.self)
    }

    mutating func rewritten(_ links: ProxyLinks) -> [UInt8] {
        var out: [UInt8] = []
        var copied = 0
        while at < bytes.count {
            _ = word { $0.isSpace || $0 == UInt8(ascii: "/") }
            let start = at
            let name = word { !$0.isSpace && !"/>=".utf8.contains($0) }.lowercased()
            _ = word(\.isSpace)
            guard at < bytes.count, bytes[at] == UInt8(ascii: "=") else {
                if at == start { at += 1 }
                continue
            }
            at += 1
            _ = word(\.isSpace)
            let value = valueRange()
            guard Self.addresses[name]?.contains(element) == true else { continue }
            out += bytes[copied..<value.lowerBound]
            out += Array(links.rewritten(String(decoding: bytes[value], as: UTF8.self)).utf8)
            copied = value.upperBound
        }
        return out + bytes[copied...]
    }

    /// The value without its quotes. Moves the position behind the value.
    private mutating func valueRange() -> Range<Int> {
        guard at < bytes.count, bytes[at] == UInt8(ascii: "\"") || bytes[at] == UInt8(ascii: "'") else {
            let start = at
            _ = word { !$0.isSpace && $0 != UInt8(ascii: ">") }
            return start..<at
        }
        let quote = bytes[at]
        at += 1
        let start = at
        _ = word { $0 != quote }
        defer { at = min(at + 1, bytes.count) }
        return start..<at
    }
}

extension UInt8 {
    fileprivate var isLetter: Bool { (0x61...0x7A).contains(self | 0x20) }
    fileprivate var isSpace: Bool { self == 0x20 || (0x09...0x0D).contains(self) }
}
