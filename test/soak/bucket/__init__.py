"""Directories that are linked to a versioned bucket. Each has a prefix and a link of its own.

store                           the S3 server, the proxy and the agents
linked, linked_model, actions   `corpus`: calls, commands and the bucket's owner race with each other
job                             the workload of the next two, which does one thing at a time, so its models are exact
results, results_steps          `results`: checkpoints and snapshots, whose objects are deleted, overwritten and erased
inputs, inputs_steps            `inputs`: a dataset that changes only in the bucket
shards                          `shards`: downloads that are corrupt or interrupted
agent_faults, settings          faults of the agents and the bucket, a lack of space, and a wrong `url`
"""
