tfs_sources += files('chain.cc', 'changelog.cc', 'changelog_format.cc', 'clients.cc', 'fsck.cc', 'mds.cc', 'ost.cc',
  'copy_check.cc', 'ost_drain.cc', 'ost_outage.cc', 'parameters.cc', 'pool.cc', 'scrub.cc', 'upgrade.cc')
