/**
 * The shell code with which the witness ends the processes of a program after this process has
 * died. It selects processes by the rules of `ProcessTree`. A shell needs no time to start, and
 * little memory after the kernel has run out of it.
 *
 * A process can still outlive the lock if it belongs to another user, or if `/bin/sh` is missing or
 * is killed too. Outside Linux, so can a process that has replaced its environment.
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

/** Without `/proc`, only the ID in their environment identifies the processes. */
const SCAN_PS = `
scan() {
  pids=$(ps axeww -o pid= -o command= | while read -r pid rest; do
    case $rest in (*"$id"*) echo "$pid" ;; esac
  done)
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

/** `graceMs` is the time from SIGTERM to SIGKILL. */
export function orphanOrder({ id, startTimes }: TreeMembers, graceMs: number): string {
  const members = [...startTimes].map(([pid, started]) => `${pid}:${started}`);
  return [id, (graceMs / 1_000).toFixed(3), ...members].join(" ");
}
