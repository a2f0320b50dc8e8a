# Completion of tfs for bash. Commands and options are asked of tfs itself, so that they are those of the tfs that is
# there.

# The words that begin with a dash in the list of options of a help text.
_tfs_options() {
  "$1" "$2" --help 2>/dev/null | grep -E '^ +-' |
    grep -oE '(^|[ ,;])(-[A-Za-z0]|--?[a-z][a-z-]+0?)\b' | tr -d ' ,;'
}

_tfs_commands() { "$1" --help 2>/dev/null | sed -nE 's/^  ([a-z][a-z0-9_]*)  +[^ ].*/\1/p'; }

_tfs_mounts() { sed -nE "s,^([^ ]+ ){4}([^ ]+) .* - fuse\.trainfs .*,\2,p" /proc/self/mountinfo; }

# Whose quota: what follows -u and -g is a name, everything else lies on a mount.
_tfs_quota_words() {
  case $1 in
    -u | --user) compgen -u ;;
    -g | --group) compgen -g ;;
    *) _tfs_mounts ;;
  esac
}

# tfs stats: what follows -s is a target.
_tfs_stats_words() {
  case $2 in
    -s | --server) { "$1" mdts && "$1" osts; } 2>/dev/null | sed -nE 's/.*-((MDT|OST)[0-9a-f]{4})_UUID .*/\1/p' ;;
    *) _tfs_mounts ;;
  esac
}

# tfs key: by the word before.
_tfs_key_words() {
  case $2 in
    key) printf '%s\n' create list show revoke rotate ;;
    revoke | rotate) "$1" key list 2>/dev/null | awk '$3 == "valid" { print $1 }' ;;
    --role) printf '%s\n' client admin server ;;
    --uid) compgen -u ;;
    --gid | --groups) compgen -g ;;
  esac
}

_tfs() {
  local tfs=${COMP_WORDS[0]} word=${COMP_WORDS[COMP_CWORD]} command=${COMP_WORDS[1]-}
  local -a words=()
  COMPREPLY=()
  if [ "$COMP_CWORD" = 1 ]; then
    mapfile -t words < <(_tfs_commands "$tfs"; printf '%s\n' --help --version)
  elif [ "$command" = help ]; then
    mapfile -t words < <(_tfs_commands "$tfs")
  elif [[ $word == -* ]]; then
    mapfile -t words < <(_tfs_options "$tfs" "$command"; echo --help)
  else
    case $command in
      check) words=(osts mdts mgts all servers mount) ;;
      mds) [ "$COMP_CWORD" = 2 ] && words=(status add remove transfer) ;;
      client) if [ "$COMP_CWORD" = 2 ]; then words=(restart status cancel); else mapfile -t words < <(_tfs_mounts); fi ;;
      clients) [ "$COMP_CWORD" = 2 ] && words=(list evict) ;;
      ost) [ "$COMP_CWORD" = 2 ] && words=(lost found maintenance drain remove)
        [ "$COMP_CWORD" = 4 ] && [ "${COMP_WORDS[2]}" = maintenance ] && words=(on off) ;;
      key) mapfile -t words < <(_tfs_key_words "$tfs" "${COMP_WORDS[COMP_CWORD - 1]}") ;;
      auth) [ "$COMP_CWORD" = 2 ] && words=(enable status require encrypt)
        [ "$COMP_CWORD" = 3 ] && [ "${COMP_WORDS[2]}" = encrypt ] && words=(on off) ;;
      chain) [ "$COMP_CWORD" = 2 ] && words=(list force) ;;
      bucket) [ "$COMP_CWORD" = 2 ] && words=(link refresh status unlink load release export) ;;
      cache) [ "$COMP_CWORD" = 2 ] && words=(status pin unpin drop) ;;
      ladvise) [[ ${COMP_WORDS[COMP_CWORD - 1]} =~ ^(-a|--advice)$ ]] && words=(willread dontneed) ;;
      mirror) [ "$COMP_CWORD" = 2 ] && words=(create extend split verify resync) ;;
      tier) [ "$COMP_CWORD" = 2 ] && words=(status plan pin unpin load show clear) ;;
      snapshot) [ "$COMP_CWORD" = 2 ] && words=(create list diff restore delete schedule schedules unschedule run) ;;
      trash) [ "$COMP_CWORD" = 2 ] && words=(list restore empty exclude include) ;;
      backup) [ "$COMP_CWORD" = 2 ] && words=(plan run list adopt release verify restore prove) ;;
      recover) [ "$COMP_CWORD" = 2 ] && words=(restore report discard) ;;
      qos) [ "$COMP_CWORD" = 2 ] && words=(set list clear) ;;
      top) if [[ ${COMP_WORDS[COMP_CWORD - 1]} =~ ^(-b|--by)$ ]]; then words=(job user client ost file); else mapfile -t words < <(_tfs_mounts); fi ;;
      scrub) [ "$COMP_CWORD" = 2 ] && words=(start status) ;;
      pool) [ "$COMP_CWORD" = 2 ] && words=(list new add remove copies destroy) ;;
      get_param) mapfile -t words < <("$tfs" get_param 2>/dev/null | sed 's/=.*//') ;;
      set_param) mapfile -t words < <("$tfs" get_param 2>/dev/null | sed 's/=.*/=/') ;;
      df | health | doctor | bench | fsck | rebalance | upgrade | osts | mdts | features | getname | fid2path | changelog*) mapfile -t words < <(_tfs_mounts) ;;
      stats) mapfile -t words < <(_tfs_stats_words "$tfs" "${COMP_WORDS[COMP_CWORD - 1]}") ;;
      quota | setquota) mapfile -t words < <(_tfs_quota_words "${COMP_WORDS[COMP_CWORD - 1]}") ;;
    esac
    mapfile -t COMPREPLY < <(compgen -f -- "$word")
    compopt -o filenames 2>/dev/null
  fi
  local candidate
  for candidate in "${words[@]}"; do
    [[ $candidate == "$word"* ]] && COMPREPLY+=("$candidate")
  done
}
complete -F _tfs tfs
