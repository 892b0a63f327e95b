FROM python:3.15-slim
WORKDIR /app
COPY requirements.txt uploader.py ./
RUN pip install --no-cache-dir --requirement requirements.txt
USER nobody
ENTRYPOINT ["python3", "uploader.py"]
