# A cluster of three primaries and three replicas, on the ports 7001 to 7006 of this machine:
#
#   export SLOTWIRE_PASSWORD=a-long-random-text SLOTWIRE_CLUSTER_SECRET=$(openssl rand -hex 32)
#   docker compose up -d
#   REDISCLI_AUTH=$SLOTWIRE_PASSWORD redis-cli -c -p 7001
#
# The nodes redirect clients to 127.0.0.1. For clients in other containers of this network, set SLOTWIRE_CLIENT_IP to the
# empty string and connect to node1:7001. See docs/guide/containers.md.
name: slotwire

x-container: &container
  image: ${SLOTWIRE_IMAGE:-localhost/slotwire:0.7.0-dev}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  stop_grace_period: 2m
  environment:
    SLOTWIRE_PASSWORD: ${SLOTWIRE_PASSWORD:?choose a password}
    SLOTWIRE_CLUSTER_SECRET: ${SLOTWIRE_CLUSTER_SECRET:?choose a cluster secret}

services:
  node1:
    <<: *container
    command: [--port, "7001", --cluster-enabled, "yes", --cluster-announce-hostname, node1,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7001:7001"]
    volumes: ["data1:/var/lib/slotwire"]
  node2:
    <<: *container
    command: [--port, "7002", --cluster-enabled, "yes", --cluster-announce-hostname, node2,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7002:7002"]
    volumes: ["data2:/var/lib/slotwire"]
  node3:
    <<: *container
    command: [--port, "7003", --cluster-enabled, "yes", --cluster-announce-hostname, node3,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7003:7003"]
    volumes: ["data3:/var/lib/slotwire"]
  node4:
    <<: *container
    command: [--port, "7004", --cluster-enabled, "yes", --cluster-announce-hostname, node4,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7004:7004"]
    volumes: ["data4:/var/lib/slotwire"]
  node5:
    <<: *container
    command: [--port, "7005", --cluster-enabled, "yes", --cluster-announce-hostname, node5,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7005:7005"]
    volumes: ["data5:/var/lib/slotwire"]
  node6:
    <<: *container
    command: [--port, "7006", --cluster-enabled, "yes", --cluster-announce-hostname, node6,
              --cluster-announce-client-ipv4, "${SLOTWIRE_CLIENT_IP-127.0.0.1}"]
    ports: ["127.0.0.1:7006:7006"]
    volumes: ["data6:/var/lib/slotwire"]
  # Creates the cluster, and reconnects the nodes when their addresses have changed.
  keeper:
    <<: *container
    command: [slotwire-cluster-keeper, "1", "node1:7001", "node2:7002", "node3:7003", "node4:7004", "node5:7005",
              "node6:7006"]

volumes:
  data1:
  data2:
  data3:
  data4:
  data5:
  data6:
