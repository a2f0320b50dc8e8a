"""Faults that can lose changes, and the checks of docs/design/lost-changes.md.

journal     the calls of a job and their results
job         a process that writes checkpoints, and goes on after errors
oracle      which changes are lost, and whether the job was told in time
visits      what other processes do in its directory
crew        the jobs of one fault, as the main process controls and checks them
faults      evictions, unmounts, and the outage of an MDT
"""
