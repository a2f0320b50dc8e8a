admin_sources += files('durations.cc', 'html.cc', 'json_text.cc', 'plain_text.cc', 'progress.cc', 'sizes.cc',
  'table.cc')
