tfs_sources += files('profile.cc', 'profile_html.cc', 'profile_record.cc', 'profile_report.cc', 'profiled_command.cc',
  'qos.cc', 'top.cc', 'top_screen.cc')
