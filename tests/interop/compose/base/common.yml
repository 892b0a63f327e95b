services:
  common: { image: shop/app, env_file: common.env, hostname: shop, restart: on-failure }
