# How long a program waits that makes files all the time while another one of three MDSs begins to lead. Where that one is
# asked to, nobody waits for an election, which begins a second after the last word of a leader. And one that hangs, and so
# closes no connection, is given up as soon as another one leads, not when it has said nothing for half a client's term, 5 s.
# Alone: it measures time, which other tests' disk flushes would add to.
. "$ROOT/test/cluster/lib.sh"
start_cluster 2

# Makes files with that content until there is a file `enough`, then prints the longest time that one took, in milliseconds.
make_files() { # CONTENT
  python3 - "$mnt" "$WORK" "$1" <<'PYTHON'
import os, sys, time
mount, told, content = sys.argv[1:]
number, longest, last = 0, 0, time.monotonic()
while not os.path.exists(f"{told}/enough"):
    number += 1
    with open(f"{mount}/{os.getpid()}.{number}", "x") as file:
        file.write(content)
    now = time.monotonic()
    longest, last = max(longest, now - last), now
    open(f"{told}/begun", "w").close()
print(int(longest * 1000))
PYTHON
}

measure() { # WAY CONTENT: sets `longest`
  local name worker
  name=$(await_leader)
  rm -f "$WORK/begun" "$WORK/enough" "$mnt/after"
  make_files "$2" >"$WORK/longest" &
  worker=$!
  until_true 20 [ -e "$WORK/begun" ]
  depose "$1" "$name"
  echo "$2" >"$mnt/after" # the next one has answered
  touch "$WORK/enough"
  wait $worker || fail "a program got an error"
  bring_back "$1" "$name"
  longest=$(cat "$WORK/longest")
  echo "$1 $name: $longest ms"
}

# Once in a few times: a busy machine may be late at any of them.
takes_less() { # MILLISECONDS WAY [CONTENT]
  local try
  for try in 1 2 3 4 5; do
    measure "$2" "${3:-}"
    [ "$longest" -ge "$1" ] || return 0
  done
  fail "$2: not once in less than $1 ms"
}

takes_less 3000 kill
takes_less 800 transfer
takes_less 800 stop
takes_less 4900 freeze
takes_less 7000 freeze data # once the OSTs have found the next one, too
