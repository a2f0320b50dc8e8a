# What needs neither HTTP nor a file system.
gateway_rules_lib = static_library('gateway_rules', 'request.cc', 'users.cc',
  dependencies: [base, dependencies['capnp-rpc']])
gateway_rules_dep = declare_dependency(link_with: gateway_rules_lib, dependencies: [base, dependencies['capnp-rpc']])

trainfs_gateway = executable('trainfs-gateway',
  'change_operations.cc', 'data_operations.cc', 'http_exchange.cc', 'main.cc', 'server.cc', 'status_operations.cc',
  'user_volume.cc',
  dependencies: [gateway_rules_dep, library_dep, metrics, server_process, civetweb, build_commit,
                 dependencies['nlohmann_json']],
  install: true, install_dir: get_option('sbindir'))
