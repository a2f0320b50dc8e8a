client_core_sources += files('inode_locator.cc', 'lost_changes.cc')
