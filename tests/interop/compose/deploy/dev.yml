services:
  app:
    env_file: dev.env
    ports: !override ["1:2"]
