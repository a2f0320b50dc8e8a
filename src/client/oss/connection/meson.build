client_data_sources += files('channel_mux.cc', 'channel_state.cc', 'frame_writer.cc', 'grant_wait.cc', 'oss_channel.cc',
  'oss_connection.cc', 'replica_watch.cc', 'reply_reader.cc', 'reply_rules.cc')
