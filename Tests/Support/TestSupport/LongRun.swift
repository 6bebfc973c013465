// The size of seeded runs: `make test-long` sets TERN_TEST_LONG and runs all seeds, `make test` runs the first tenth.
import Glibc

/// The number of seeds that this run takes of the `count` of a long run.
package func seeds(ofLongRun count: Int) -> Int { getenv("TERN_TEST_LONG") == nil ? max(1, count / 10) : count }
