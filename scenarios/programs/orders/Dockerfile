FROM python:3.15-slim
RUN pip install --no-cache-dir confluent-kafka 'psycopg[binary]' redis
WORKDIR /app
COPY *.py ./
