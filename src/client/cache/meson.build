client_core_sources += files('attribute_view.cc', 'buffer_view.cc', 'buffered_files.cc',
  'compact_inode.cc', 'data_tags.cc', 'entry_table.cc',
  'forgotten.cc', 'handle_view.cc', 'inode.cc', 'inode_records.cc', 'inodes.cc', 'invariant_view.cc', 'layout_view.cc',
  'loss_ledger.cc', 'loss_view.cc', 'open_state.cc', 'open_view.cc', 'pending_writes.cc', 'quota_rooms.cc',
  'read_view.cc', 'recovery_view.cc', 'report_view.cc', 'resize_view.cc', 'shared_values.cc', 'value_view.cc',
  'write_session.cc', 'write_state.cc', 'write_view.cc')
