tfs_sources += files('trash.cc', 'trash_empty.cc', 'trash_lines.cc', 'trash_list.cc', 'trash_place.cc', 'trash_restore.cc',
  'trash_verbs.cc')
