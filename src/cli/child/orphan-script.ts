/**
 * The shell code with which the witness ends the processes of a program after this process has
 * died. It selects processes by the rules of `ProcessTree`. A shell needs no time to start, and
 * little memory after the kernel has run out of it.
 *
 * A process can still outlive the lock if it belongs to another user, or if `/bin/sh` is missing or
 * is killed too.
 */
import type { TreeMembers } from "./process-tree.ts";

/**
 * `members` has a word `pid:start time` for each process, so that a reused pid is not mistaken for
 * it. `scan` updates that list, and sets `pids`, with parents first.
 */
const SCAN_PROC = `
identify() {
  stat=
  while read -r line; do stat=$line; done <"/proc/$1/stat"
  set -- "$1" \${stat##*") "}
  [ "\${2:-Z}" != Z ] && member=$1:\${21}
}
admit() {
  case " $pids " in *" $1 "*) return ;; esac
  case $marked in *"/$1/"*) ;; *) case $runs in *"/$1/"*) return ;; esac ;; esac
  identify "$1" && [ "\${2:-$member}" = "$member" ] || return
  pids="$pids $1" members="$members $member" parents="$parents|$1"
}
admit_files() {
  for file do file=\${file#/proc/}; admit "\${file%/*}"; done
}
scan() {
  runs=$(grep -lF QUORATE_RUN= /proc/[0-9]*/environ)
  marked=$(grep -lF "$id" /proc/[0-9]*/environ)
  known=$members members= pids= parents=
  for each in $known; do admit "\${each%:*}" "$each"; done
  admit_files $marked
  while [ "$parents" ]; do
    children=$(grep -lE "^PPid:.(\${parents#?})$" /proc/[0-9]*/status)
    parents=
    admit_files $children
  done
}`;

/**
 * The start time of a member is its time of day here. `ps` ends before `awk` starts, because it
 * would list the ID in the arguments of `awk`. For the same reason, this text avoids the name of
 * the variable that exempts a process.
 */
const SCAN_PS = `
scan() {
  table=$(LC_ALL=C TZ=UTC ps axeww -o pid= -o ppid= -o state= -o lstart= -o command=)
  members=$(printf '%s\\n' "$table" | awk -v id="$id" -v known="$members" '
    function admit(pid, child) {
      if (pid in admitted) return
      admitted[pid] = 1
      printf "%s ", word[pid]
      for (child in parent) if (parent[child] == pid) admit(child)
    }
    $3 ~ /^Z/ { next }
    index($0, id) { marked[++count] = $1 }
    index($0, id) || !/QUORATE_RUN[=]/ {
      parent[$1] = $2
      word[$1] = $1 ":" $7
      owner[word[$1]] = $1
    }
    END {
      total = split(known, words, " ")
      for (at = 1; at <= total; at++) if (words[at] in owner) admit(owner[words[at]])
      for (at = 1; at <= count; at++) admit(marked[at])
    }')
  pids=
  for each in $members; do pids="$pids \${each%%:*}"; done
}`;

/** Defines `end_orphans`, whose arguments are the words of `orphanOrder`. */
export const ORPHAN_SCRIPT = `${process.platform === "linux" ? SCAN_PROC : SCAN_PS}
end_orphans() {
  id=$1 grace=$2
  shift 2
  members=$*
  scan
  [ "$pids" ] || return
  kill -TERM $pids
  sleep "$grace"
  # A member can start another process between the scan and the signal.
  for round in 1 2 3 4 5 6 7 8 9 10; do
    scan
    [ "$pids" ] || return
    kill -KILL $pids
  done
}`;

/** The start time as the shell reads it: in clock ticks from `/proc`, or as hh:mm:ss from `ps`. */
function startWord(started: number): string {
  return process.platform === "linux"
    ? String(started)
    : new Date(started).toISOString().slice(11, 19);
}

/** `graceMs` is the time from SIGTERM to SIGKILL. */
export function orphanOrder({ id, startTimes }: TreeMembers, graceMs: number): string {
  const members = [...startTimes].map(([pid, started]) => `${pid}:${startWord(started)}`);
  return [id, (graceMs / 1_000).toFixed(3), ...members].join(" ");
}
