# Two flashlock processes behind HAProxy at http://127.0.0.1:8080. See docs/deployment.md.
# It needs Compose 2.23.1 or newer.
#   cp compose/example.env compose/.env    # then fill in the tokens
#   docker compose -f compose/compose.yaml up --build --detach
name: flashlock

x-flashlock: &flashlock
  build: ..
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  networks: [default, outside]
  # Work in progress gets 20 seconds.
  stop_grace_period: 25s
  depends_on:
    postgres: {condition: service_healthy}
    redis: {condition: service_healthy}
  environment:
    FLASHLOCK_HOST: flashlock-1,flashlock-2,${FLASHLOCK_HOST:-haproxy}
    FLASHLOCK_OPERATOR_TOKEN: ${FLASHLOCK_OPERATOR_TOKEN:?see compose/example.env}
    FLASHLOCK_CALLER_TOKEN: ${FLASHLOCK_CALLER_TOKEN:?see compose/example.env}
    FLASHLOCK_PAYMENT_TOKEN: ${FLASHLOCK_PAYMENT_TOKEN:?see compose/example.env}
    FLASHLOCK_MONITORING_TOKEN: ${FLASHLOCK_MONITORING_TOKEN:?see compose/example.env}
    FLASHLOCK_DATABASE_URL: postgres://flashlock:flashlock@postgres/flashlock?sslmode=disable
    FLASHLOCK_REDIS_URL: redis://redis
    # These are passed on only if they are set.
    FLASHLOCK_ZOOKEEPER_URL:
    FLASHLOCK_ETCD_URLS:
    FLASHLOCK_REDLOCK_URLS:
    FLASHLOCK_AMQP_URL:

x-redis: &redis
  image: redis:7
  restart: unless-stopped
  # When memory is full, Redis must reject writes instead of evicting locks or stock counts.
  command: redis-server --appendonly yes --maxmemory-policy noeviction
  healthcheck: {test: redis-cli ping | grep -q PONG, interval: 2s, retries: 30}

services:
  flashlock-1: *flashlock
  flashlock-2: *flashlock
  haproxy:
    image: haproxy:3.0
    restart: unless-stopped
    depends_on: [flashlock-1, flashlock-2]
    networks: [default, outside]
    ports: ["127.0.0.1:${HAPROXY_PORT:-8080}:8080"]
    environment:
      PROXY_LISTEN: ":8080"
      PROXY_SOCKET: /tmp/haproxy.sock
      BACKEND_1: flashlock-1:8080
      BACKEND_2: flashlock-2:8080
    volumes: [./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro]
  postgres:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_USER: flashlock, POSTGRES_PASSWORD: flashlock}
    healthcheck: {test: pg_isready -h 127.0.0.1 -U flashlock, interval: 2s, retries: 30}
    volumes: [postgres:/var/lib/postgresql/data]
  redis: {<<: *redis, volumes: [redis:/data]}

  redlock-1: {<<: *redis, profiles: [redlock], volumes: [redlock-1:/data]}
  redlock-2: {<<: *redis, profiles: [redlock], volumes: [redlock-2:/data]}
  redlock-3: {<<: *redis, profiles: [redlock], volumes: [redlock-3:/data]}
  zookeeper:
    profiles: [zookeeper]
    image: zookeeper:3.9
    restart: unless-stopped
    environment: {ZOO_AUTOPURGE_PURGEINTERVAL: 1}
    volumes: [zookeeper:/data, zookeeper-log:/datalog]
  etcd:
    profiles: [etcd]
    image: quay.io/coreos/etcd:v3.5.33
    restart: unless-stopped
    command: >-
      etcd --data-dir /data --auto-compaction-retention 1h
      --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
    volumes: [etcd:/data]
  rabbitmq:
    profiles: [rabbitmq]
    image: rabbitmq:4-management
    restart: unless-stopped
    # The data directory is named after the host.
    hostname: rabbitmq
    environment: {RABBITMQ_DEFAULT_USER: flashlock, RABBITMQ_DEFAULT_PASS: flashlock}
    volumes: [rabbitmq:/var/lib/rabbitmq]

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.13.2
    command: --config.file=/etc/prometheus/prometheus.yaml
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./alerts.yaml:/etc/prometheus/alerts.yaml:ro
    configs:
      - {source: monitoring-token, target: /etc/prometheus/monitoring-token}
  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.4.9
    networks: [default, outside]
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    environment:
      # Grafana shows what this token grants. The user is admin.
      GF_SECURITY_ADMIN_PASSWORD: ${FLASHLOCK_MONITORING_TOKEN:?see compose/example.env}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /dashboards/dashboard.json
    volumes: [./dashboard.json:/dashboards/dashboard.json:ro]
    configs:
      - {source: datasource, target: /etc/grafana/provisioning/datasources/prometheus.yaml}

networks:
  # The servers trust whoever reaches them. The host gets no address here, because on Linux any of its
  # accounts could otherwise connect to a container without a published port.
  default:
    internal: true
    driver_opts: {com.docker.network.bridge.inhibit_ipv4: "true"}
  outside:

configs:
  monitoring-token:
    content: ${FLASHLOCK_MONITORING_TOKEN:?see compose/example.env}
  datasource:
    content: |
      apiVersion: 1
      datasources:
        - {name: Prometheus, uid: prometheus, type: prometheus, url: "http://prometheus:9090", isDefault: true}

volumes:
  etcd:
  postgres:
  rabbitmq:
  redis:
  redlock-1:
  redlock-2:
  redlock-3:
  zookeeper:
  zookeeper-log:
