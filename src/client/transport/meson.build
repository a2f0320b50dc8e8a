client_data_sources += files('bulk_keys.cc', 'encrypted_stream.cc', 'grant_fetch.cc', 'loan_connection.cc',
  'oss_links.cc')
