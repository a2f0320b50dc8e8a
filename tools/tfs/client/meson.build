tfs_sources += files('client.cc', 'isolated_jobs.cc', 'local_mounts.cc', 'mount_check.cc')
