# One node of a cluster that spans several hosts: see docs/GETTING-STARTED.md. Every host uses this
# file, with its own .env based on n1.env.

services:
  quorate:
    image: ${QUORATE_IMAGE:-quorate}
    restart: unless-stopped
    stop_grace_period: 15s
    # As process 1, Node.js would miss a stop in its first milliseconds.
    init: true
    logging:
      driver: json-file
      options: { max-size: 10m, max-file: "5" }
    # Nodes and clients reach it at the host's address.
    network_mode: host
    # Run as the owner of the private keys, to be able to read them.
    user: "${QUORATE_OWNER:-1000}:0"
    environment:
      QUORATE_NAME: ${QUORATE_NAME:?set it in .env, whose variables all begin with QUORATE_}
      QUORATE_CLIENT_LISTEN: ${QUORATE_ADDRESS:?set it in .env}:4001
      QUORATE_PEER_LISTEN: ${QUORATE_ADDRESS:?set it in .env}:5001
      QUORATE_INITIAL_CLUSTER: ${QUORATE_CLUSTER:?set it in .env}
      QUORATE_CERT_FILE: /certs/${QUORATE_NAME}.crt
      QUORATE_KEY_FILE: /certs/${QUORATE_NAME}.key
      QUORATE_TRUSTED_CA_FILE: /certs/ca.crt
      QUORATE_CLIENT_CERT_AUTH: "true"
      QUORATE_PEER_CERT_FILE: /certs/${QUORATE_NAME}.crt
      QUORATE_PEER_KEY_FILE: /certs/${QUORATE_NAME}.key
      QUORATE_PEER_TRUSTED_CA_FILE: /certs/ca.crt
    volumes:
      - data:/data
      - ./certs:/certs:ro

volumes:
  data:
