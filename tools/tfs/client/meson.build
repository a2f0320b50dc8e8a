tfs_sources += files('client.cc', 'client_status.cc', 'isolated_jobs.cc', 'local_mounts.cc', 'restart.cc')
