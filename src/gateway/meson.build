# What needs neither HTTP nor a file system.
gateway_rules_lib = static_library('gateway_rules', 'request.cc', 'users.cc',
  dependencies: [base, dependencies['capnp-rpc']])
gateway_rules_dep = declare_dependency(link_with: gateway_rules_lib, dependencies: [base, dependencies['capnp-rpc']])

trainfs_gateway = executable('trainfs-gateway',
  'change_operations.cc', 'data_operations.cc', 'hdfs_checksum.cc', 'http_exchange.cc', 'listener.cc', 'main.cc',
  'peer.cc', 'server.cc', 'status_operations.cc', 'user_volume.cc',
  dependencies: [gateway_rules_dep, library_dep, metrics, server_process, build_commit,
                 dependencies['libmicrohttpd'], dependencies['nlohmann_json'], dependencies['openssl']],
  install: true, install_dir: get_option('sbindir'))
