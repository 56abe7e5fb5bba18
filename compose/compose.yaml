# PostgreSQL, Redis and monitoring for a local service. The dashboard is at http://127.0.0.1:3000.
#   docker compose -f compose/compose.yaml up -d
#   export FLASHLOCK_DATABASE_URL='postgres://flashlock:flashlock@127.0.0.1/flashlock?sslmode=disable'
#   export FLASHLOCK_REDIS_URL='redis://127.0.0.1'
#   flashlock serve
name: flashlock
services:
  postgres:
    image: postgres:17
    network_mode: host
    command: postgres -c listen_addresses=127.0.0.1
    environment: {POSTGRES_USER: flashlock, POSTGRES_PASSWORD: flashlock}
    volumes: [postgres:/var/lib/postgresql/data]
  redis:
    image: redis:7
    network_mode: host
    # When memory is full, Redis must reject writes instead of evicting locks or stock counts.
    command: redis-server --bind 127.0.0.1 --appendonly yes --maxmemory-policy noeviction
    volumes: [redis:/data]
  prometheus:
    image: prom/prometheus:v3.5.0
    network_mode: host
    command: --config.file=/etc/prometheus/prometheus.yaml --web.listen-address=127.0.0.1:9090
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./alerts.yaml:/etc/prometheus/alerts.yaml:ro
  grafana:
    image: grafana/grafana:12.1.0
    network_mode: host
    environment:
      GF_SERVER_HTTP_ADDR: 127.0.0.1
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /dashboards/dashboard.json
    volumes: [./dashboard.json:/dashboards/dashboard.json:ro]
    configs:
      - {source: datasource, target: /etc/grafana/provisioning/datasources/prometheus.yaml}
configs:
  datasource:
    content: |
      apiVersion: 1
      datasources:
        - {name: Prometheus, uid: prometheus, type: prometheus, url: "http://127.0.0.1:9090", isDefault: true}
volumes: {postgres: {}, redis: {}}
