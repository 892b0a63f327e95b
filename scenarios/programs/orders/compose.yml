services:
  kafka:
    image: apache/kafka:4.1.2
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1

  topics:
    image: apache/kafka:4.1.2
    depends_on: [kafka]
    command: >
      sh -c "cd /opt/kafka/bin
      && ./kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic orders --partitions 2
      && ./kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic paid --partitions 2"

  postgres:
    image: postgres:17
    environment:
      POSTGRES_USER: shop
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes: ["./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro"]

  redis:
    image: redis:7
    command: redis-server --appendonly yes

  api:
    build: .
    command: python3 api.py 0.0.0.0
    restart: on-failure
    ports: ["127.0.0.1:8080:8080"]
    environment:
      KAFKA_BROKERS: kafka:9092
      REDIS_URL: redis://redis:6379
    depends_on:
      redis: { condition: service_started }
      topics: { condition: service_completed_successfully }

  payments: &worker
    build: .
    command: python3 workers.py payments
    restart: on-failure
    environment:
      KAFKA_BROKERS: kafka:9092
      DATABASE_URL: postgresql://shop@postgres:5432/shop
      RETRY: statement # the bug; see store.py
    depends_on:
      postgres: { condition: service_started }
      topics: { condition: service_completed_successfully }

  shipping:
    <<: *worker
    command: python3 workers.py shipping
