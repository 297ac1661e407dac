#!/bin/bash
# Checks whether the node in this container is ready. Bash sends the request itself, because
# starting Node.js for each check would use more CPU than an idle node.
mapfile -d '' args </proc/1/cmdline
# Under the name etcd, the process joins its arguments into one title. So does `sh -c`.
read -rd '' -a words <<<"${args[*]}"
[[ ${args[1]} = -*c ]] && args=("${words[@]//[\"\']/}")
for word in "${words[@]:0:5}"; do
  [[ $word = serve ]] && break
  # With etcd's configuration the address is not known here, and etcd's image has no check either.
  [[ ${word##*/} = etcd ]] && exit 0
done
# An entry script may have changed the variables and the directory.
mapfile -d '' variables </proc/1/environ
cd -P /proc/1/cwd

# setting FLAG VARIABLE prints the value of the last such flag, or else that of the variable.
setting() {
  local value=${!2} each previous
  for each in "${variables[@]}" "${args[@]}"; do
    [[ $each = "$1"=* || $each = "$2"=* ]] && value=${each#*=}
    [[ $previous = "$1" ]] && value=$each
    previous=$each
  done
  value=${value#$'\xef\xbb\xbf'}
  echo "${value%$'\r'}"
}

listen=$(setting --client-listen QUORATE_CLIENT_LISTEN)
# Only the shell that has started the node can expand its variables.
[[ $listen = *'$'* ]] && listen=$QUORATE_CLIENT_LISTEN
config=$(setting --config QUORATE_CONFIG)
in_json='"client-listen" *: *("[^"]*"|\[( *"[^"]*" *,?)*)'
# Without its zero bytes, UTF-16 matches too.
if [[ -z $listen && -n $config && $(tr -d '\0\t\r\n\\' <"$config") =~ $in_json ]]; then
  listen=${BASH_REMATCH[1]}
fi

tcp='(^|[", ])(https?://)?(\[[^]"]+\]|[^]/:", []*):([0-9]+)/?($|[", ])'
if ! [[ ${listen:-127.0.0.1:4001} =~ $tcp ]]; then
  # Bash cannot connect to a Unix socket. The path of a single socket may contain commas.
  path=${listen#*unix:}
  [[ $path = *unix:* ]] && path=${path%%,*}
  path=${path#//}
  exec node -e 'http.get({ socketPath: process.argv[1], path: "/readyz" }, ({ statusCode }) => {
    process.exit(statusCode === 200 ? 0 : 1);
  })' "${path%%\"*}"
fi
host=${BASH_REMATCH[3]//[\[\]]/}
# A node on all addresses listens on IPv4 too, and a container may lack IPv6.
[[ -z $host || $host = :: ]] && host=127.0.0.1
exec 3<>"/dev/tcp/$host/${BASH_REMATCH[4]}" || exit 1
# Bash has no TLS support, so a node with TLS counts as healthy if it accepts connections.
[[ ${BASH_REMATCH[2]} != http:// && (-n $QUORATE_CERT_FILE || $QUORATE_AUTO_TLS = true) ]] && exit 0
printf 'GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&3
read -r _ status _ <&3
[[ $status = 200 ]]
