#!/bin/sh
# Controls the containers of docker-compose.yml for the Makefile: containers.sh PROJECT COMMAND [NODE]
# It is a shell script, because that cluster needs no Node.js on the host.
set -u
project=$1

fail() {
  echo "$*"
  exit 1
}

containers() {
  docker ps --filter "label=com.docker.compose.project=$project" \
    --filter label=com.docker.compose.oneoff=False "$@" 2>/dev/null
}

# Lists the running nodes, or with --all every node.
nodes() {
  containers --format '{{.Label "com.docker.compose.service"}}' "$@" | sort
}

container_of() {
  containers --all --quiet --filter "label=com.docker.compose.service=$1"
}

# request NODE PATH [CURL OPTION…]. Docker supplies the port, so no other cluster can respond.
request() {
  address=$(docker port "$(container_of "$1")" 4001/tcp 2>/dev/null) || return
  url=http://127.0.0.1:${address##*:}$2
  shift 2
  curl --silent --noproxy '*' --max-time 2 ${QUORATE_USER:+--user "$QUORATE_USER"} "$@" "$url"
}

require_cluster() {
  [ -n "$(nodes --all)" ] || fail "$1"
  command -v curl >/dev/null || fail "curl is missing: install it"
}

# Sets $leader, and waits for an election if one can succeed.
find_leader() {
  deadline=$(($(date +%s) + 10))
  while :; do
    for leader in $(nodes); do
      case $(request "$leader" /v1/status --write-out ' %{http_code}') in
        *'"role":"leader"'*) return ;;
        *' 401') fail "error: authentication is enabled: set QUORATE_USER=root:<password>" ;;
      esac
    done
    [ $((2 * $(nodes | wc -l))) -gt $(($(nodes --all | wc -l))) ] || break
    [ "$(date +%s)" -lt "$deadline" ] || break
    sleep 0.2
  done
  fail "error: there is no leader; make start restarts stopped nodes"
}

kill_leader() {
  find_leader
  docker kill "$(container_of "$leader")" >/dev/null || exit
  echo "$leader was the leader, and was killed with kill -9. To restart it: make start"
}

start() {
  if [ -n "$1" ] && ! nodes --all | grep -qFx -e "$1"; then
    fail "error: NODE must be one of $(nodes --all | xargs | sed 's/ /, /g')"
  fi
  stopped=$(nodes --all --filter status=exited --filter status=created | grep -x -e "${1:-.*}")
  [ -n "$stopped" ] || fail "error: ${1:-every node} is running"
  for node in $stopped; do
    docker start "$(container_of "$node")" >/dev/null || exit
    echo "$node is restarting with its data"
  done
}

await_ready() {
  deadline=$(($(date +%s) + 60))
  for node in ${1:-$(nodes --all)}; do
    until request "$node" /readyz --fail >/dev/null; do
      [ "$(date +%s)" -lt "$deadline" ] ||
        fail "$node is not ready within a minute: see docker logs $(container_of "$node")"
      sleep 0.5
    done
  done
  echo "The cluster is ready."
}

# Retries while a node is still being promoted, or a removed leader hands over.
remove_member() {
  for _ in $(seq 20); do
    find_leader
    response=$(request "$leader" "/v1/cluster/members/$1" --request DELETE --max-time 15 \
      --write-out ' %{http_code}')
    case $response in *' 200' | *MEMBER_NOT_FOUND*) return ;; esac
    sleep 0.5
  done
  fail "error: cannot remove $1: $response"
}

case $2 in
  kill-leader | start) require_cluster "no cluster is running: start one with make run or make up" ;;
  *) require_cluster "no containers are running: start them with make up" ;;
esac
case $2 in
  kill-leader) kill_leader ;;
  start) start "$3" ;;
  await-leader) find_leader ;;
  await-ready) await_ready "${3:-}" ;;
  remove-member) remove_member "$3" ;;
  *) fail "error: unknown command $2" ;;
esac
