client_core_sources += files('inode_locator.cc', 'loss_announcer.cc', 'lost_changes.cc')
