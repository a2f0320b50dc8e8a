"""A workload that looks for stale caches.

changes     the kinds of steps
warm_tree   makes each change after another client has cached what it concerns
"""
