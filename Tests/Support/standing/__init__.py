"""The standing workload: what real clusters run, and the law that it must not notice routine work. See README.md."""
