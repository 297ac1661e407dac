# Two more nodes, which join the cluster of docker-compose.yml and become voters once they have
# caught up. Run make up, then make grow; make shrink removes them.

x-node: &node
  build: .
  restart: unless-stopped
  stop_grace_period: 15s
  # As process 1, Node.js would miss a stop in its first milliseconds.
  init: true
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "5" }

x-environment: &environment
  QUORATE_PEER_LISTEN: 0.0.0.0:5001
  QUORATE_INSECURE: "true"
  QUORATE_LOG_FORMAT: ${QUORATE_LOG_FORMAT:-pretty}
  QUORATE_JOIN: http://n1:4001,http://n2:4001,http://n3:4001

services:
  n4:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n4
      QUORATE_PEER_URL: http://n4:5001
      QUORATE_CLIENT_URL: http://127.0.0.1:${CLIENT_PORT_4:-4004}
    ports: ["127.0.0.1:${CLIENT_PORT_4:-4004}:4001"]
    volumes: ["n4:/data"]
  n5:
    <<: *node
    environment:
      <<: *environment
      QUORATE_NAME: n5
      QUORATE_PEER_URL: http://n5:5001
      QUORATE_CLIENT_URL: http://127.0.0.1:${CLIENT_PORT_5:-4005}
    ports: ["127.0.0.1:${CLIENT_PORT_5:-4005}:4001"]
    volumes: ["n5:/data"]

volumes:
  n4:
  n5:
