#!/bin/bash
# Checks whether the node in this container is ready. Bash sends the request itself, because
# starting Node.js for each check would use more CPU than an idle node.
# With etcd's configuration the address is not known here, and etcd's image has no check either.
mapfile -d '' args </proc/1/cmdline
# Under the name etcd, the process joins its arguments into one title.
read -ra args <<<"${args[*]}"
for arg in "${args[@]:0:5}"; do
  [[ $arg = serve ]] && break
  [[ ${arg##*/} = etcd ]] && exit 0
done
first=${QUORATE_CLIENT_LISTEN%%,*}
address=${first#*://}
host=${address%:*}
host=${host//[\[\]]/}
exec 3<>"/dev/tcp/$host/${address##*:}" || exit 1
# Bash has no TLS support, so a node with TLS counts as healthy if it accepts connections.
[[ $first != http://* && (-n $QUORATE_CERT_FILE || $QUORATE_AUTO_TLS = true) ]] && exit 0
printf 'GET /readyz HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&3
read -r _ status _ <&3
[[ $status = 200 ]]
