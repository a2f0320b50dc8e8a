# Completion of trainfs-minicluster for bash. Verbs, options and nodes are asked of the program itself.
_trainfs_minicluster() {
  local program=${COMP_WORDS[0]} verb=${COMP_WORDS[1]-} word=${COMP_WORDS[COMP_CWORD]} words=
  COMPREPLY=()
  if [ "$COMP_CWORD" = 1 ]; then
    words="--help $("$program" --help 2>/dev/null | sed -nE 's/^    ([a-z]+) .*/\1/p')"
  elif [[ $word == -* ]]; then
    words=$("$program" "$verb" --help 2>/dev/null | grep -oE '^  -[^ ,]+(, --[a-z]+)?' | tr -d ,)
  elif [ "$COMP_CWORD" = 3 ] && [[ $verb == @(kill|stop|start|pid|replace) ]]; then
    words=$("$program" status "${COMP_WORDS[2]}" 2>/dev/null | cut -d ' ' -f 1)
  else
    mapfile -t COMPREPLY < <(compgen -d -- "$word")
    compopt -o filenames 2>/dev/null
    return
  fi
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
}
complete -F _trainfs_minicluster trainfs-minicluster
