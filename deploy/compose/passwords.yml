# An addition to docker-compose.yml that lets clients sign in with a password or a token, instead of
# a certificate. Use it only after `quorate auth enable`: see docs/GETTING-STARTED.md.

services:
  quorate:
    environment:
      QUORATE_CLIENT_CERT_AUTH: "false"
      # A cluster that starts on empty volumes has no users. With this password, it enables
      # authentication before it serves a client.
      QUORATE_ROOT_PASSWORD: ${QUORATE_ROOT_PASSWORD:?set it in .env to the password of root}
