"""Generates faults, and scores the cluster's verdict against what users get. README.md has the rules."""
