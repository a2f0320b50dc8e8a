client_core_sources += files('compact_inode.cc', 'data_tags.cc', 'entry_table.cc', 'forgotten.cc', 'inode.cc',
  'inode_records.cc', 'inodes.cc', 'loss_ledger.cc', 'open_state.cc', 'pending_writes.cc', 'quota_rooms.cc',
  'shared_values.cc', 'write_state.cc')
