"""The benchmarks in Python. `make bench WHAT=NAME` runs the module of that name."""
