# The agent is written in Go. Without Go, everything else is still built.
agent_builder = find_program('build')
agent_option = get_option('bucket_agent').require(get_option('b_sanitize') == 'none',
  error_message: 'a Go program cannot load a sanitized libtrainfs')
trainfs_bucket_agent = []
if agent_option.allowed()
  go_check = run_command(agent_builder, '--check', check: false)
  if go_check.returncode() == 0
    # Go links again only if its own inputs have changed.
    trainfs_bucket_agent = custom_target('trainfs-bucket-agent', output: 'trainfs-bucket-agent', depfile: 'trainfs-bucket-agent.d',
      command: [agent_builder, '@OUTPUT@', '@DEPFILE@', libtrainfs, commit_source],
      install: true, install_dir: get_option('sbindir'))
  elif agent_option.enabled()
    error('trainfs-bucket-agent needs Go and its modules: ' + go_check.stderr().strip())
  else
    warning('building without trainfs-bucket-agent, which needs Go and its modules: ' + go_check.stderr().strip())
  endif
endif
