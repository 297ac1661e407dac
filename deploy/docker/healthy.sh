#!/bin/bash
# Checks whether a node in this container is ready. Bash sends the request itself, because
# starting Node.js for each check would use more CPU than an idle node.
is_ready() {
  local kind=$1 address=$2 status
  [[ $kind = running ]] && return
  if [[ $kind = unix ]]; then
    # Bash cannot connect to a Unix socket.
    node -e 'http.get({ socketPath: process.argv[1], path: "/readyz" }, ({ statusCode }) => {
      process.exit(statusCode === 200 ? 0 : 1);
    })' "$address"
    return
  fi
  exec 3<>"/dev/tcp/$address" || return
  printf 'GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&3
  read -r _ status _ <&3
  [[ $status = 200 ]] && return
  # Deployments with these variables may start their nodes in turn, so they need no quorum.
  if [[ $kind = https && (-n $QUORATE_CERT_FILE || $QUORATE_AUTO_TLS = true) ]]; then
    ! waits_for_authentication "$address"
    return
  fi
  cat <&3 >&2
  return 1
}

# Such a node needs other settings, so a rolling upgrade must stop at it. Only a request with TLS
# gets the reason why a node is not ready.
waits_for_authentication() {
  node -e 'const [host, port] = process.argv[1].split("/");
    const options = { host, port, path: "/readyz?verbose", rejectUnauthorized: false };
    https.get(options, (response) => response.pipe(process.stdout)).on("error", () => {});
  ' "$1" | grep -F "waiting for authentication" >&2
}

# Each node publishes its address as a socket name: see src/server/health-target.ts.
problem="no node listens in this container"
while read -r _name _pid kind address; do
  is_ready "$kind" "$address" && exit 0
  problem="the readiness check failed"
done < <(grep -aF " @quorate:$(readlink /proc/self/ns/mnt) " /proc/net/unix | cut -d @ -f 2-)
echo "$problem" >&2
exit 1
