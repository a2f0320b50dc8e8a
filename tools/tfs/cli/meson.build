tfs_sources += files('command.cc', 'command_line.cc', 'input_text.cc', 'lfs_gaps.cc', 'ost_names.cc')
