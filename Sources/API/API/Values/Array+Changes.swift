// Finds the changed part of a long array, so that tables derived from it are not built again for one element.

extension Array {
    /// The elements of both arrays, except those with which both begin and end. They include every element that was
    /// removed, added or moved.
    package func changed(from old: [Element], by areSame: (Element, Element) -> Bool) -> [Element] {
        let shorter: Int = Swift.min(count, old.count)
        var (head, tail): (Int, Int) = (0, 0)
        while head < shorter, areSame(self[head], old[head]) { head += 1 }
        while head + tail < shorter, areSame(self[count - 1 - tail], old[old.count - 1 - tail]) { tail += 1 }
        return Array(old[head..<old.count - tail]) + self[head..<count - tail]
    }
}
