"""The Python package of the tests, which bench and scripts use too. README.md says how to run a module."""
