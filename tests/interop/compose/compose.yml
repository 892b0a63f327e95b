# test_compose.py compares Trial's reading of this project with Compose's.
include:
  - billing/compose.yml
x-common: &common
  MODE: base
  REMOVED: by the override
services:
  app:
    extends: { file: base/common.yml, service: common }
    deploy: { replicas: 3 }
    restart: unless-stopped
    links: ["web:front"]
    depends_on: { billing: { condition: service_started }, legacy: { condition: service_started } }
    ports: ["127.0.0.1:18080:8080", "7000-7001:8000-8001", "53:53/udp", { target: 81, published: "${PORT:-1081}" }]
    env_file: [quoted.env, { path: raw.env, format: raw }, { path: missing.env, required: false }]
    environment:
      <<: *common
      SEPARATOR: ", "
      GROUP: billing${SUFFIX}
      NESTED: ${SUFFIX:-${TIER:+in $TIER}}
      DOLLARS: $$5 $2a
      REGION:
      UNSET:
      DEBUG: True
      ENABLED: yes
      RATIO: 1.50
      MASK: 022
      ZIP: "022"
      BANNER: |
        two
        lines
  web:
    image: shop/web
    profiles: [web]
    container_name: shop-web
    deploy: { replicas: 1 }
    networks: { default: { aliases: [www] } }
    environment: [A=1, "${TIER}_B= 2"]
  tools: { image: shop/tools, profiles: [tools], restart: "no", deploy: { replicas: 2 } }
  unused: { image: shop/unused, scale: 0 }
  legacy: { image: shop/legacy }
