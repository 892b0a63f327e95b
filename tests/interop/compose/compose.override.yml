services:
  app:
    environment: { MODE: dev, REMOVED: !reset null }
    depends_on: { legacy: !reset null }
    ports: ["9000:9000"]
  web:
    profiles: [front]
    environment: !override [C=3]
  tools:
    deploy: !reset {}
  billing:
    environment: { OVERRIDDEN: "${OWNER:-nobody}" }
  legacy: !reset null
