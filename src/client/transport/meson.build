client_data_sources += files('bulk_keys.cc', 'encrypted_stream.cc', 'link_choice.cc',
  'loan_connection.cc', 'oss_links.cc', 'secure_socket.cc')
